/* Collects this member's vitals and keeps the last ones of each peer. Nothing can
 * fail. */
#include "node/health/vitals.h"

#include "node/node_parts.h"

#define FRESH_MS 10000 /* members send them every second */

void vitals_get_own(const struct node *node, Kvd__Peer__Vitals *out)
{
    const struct backup_summary *news = &node->backups.news;

    kvd__peer__vitals__init(out);
    out->disk_free_bytes = node->disk_health.space;
    for (size_t i = 0; i < node->metrics.n_expiries; i++) {
        int64_t at_ms = node->metrics.expiries[i].at_s * 1000;

        if (out->cert_expires_ms == 0 || at_ms < out->cert_expires_ms) {
            out->cert_expires_ms = at_ms;
        }
    }
    out->backup_enabled = news->on;
    out->backup_ms = news->newest.taken_ms;
    out->backup_fails = news->on && (news->late || news->trouble[0] != '\0');
    out->backup_gap = news->gap.first != 0;
}

void vitals_heard(struct node *node, uint64_t from, const Kvd__Peer__Vitals *message)
{
    const struct member *member = membership_find(&node->members, from);
    Kvd__Peer__Vitals *kept;

    if (member == NULL) {
        return;
    }
    node->vitals.peers[member->place].member = message != NULL ? from : 0;
    if (message != NULL) {
        node->vitals.peers[member->place].heard_ms = env_mono_ms(node->env);
        kept = &node->vitals.peers[member->place].message;
        *kept = *message;
        kept->base.n_unknown_fields = 0; /* they are in the frame's memory */
        kept->base.unknown_fields = NULL;
    }
}

const Kvd__Peer__Vitals *vitals_find(const struct node *node, const struct member *member)
{
    unsigned slot = member->place;

    return node->vitals.peers[slot].member == member->id &&
                   env_mono_ms(node->env) - node->vitals.peers[slot].heard_ms < FRESH_MS
               ? &node->vitals.peers[slot].message
               : NULL;
}
