#include "node/membership/omitted_members.h"

#include <string.h>

#include "node/config/config_value.h"
#include "node/datadir/current.h"
#include "node/datadir/identity.h"
#include "node/pki/endorsement.h"

static bool is_unstarted_restore(struct disk *disk, const char *dir)
{
    struct identity id;
    struct current current;
    struct err ignored;

    return identity_load(&id, disk, dir, &ignored) == 0 && !id.complete &&
           current_load(&current, disk, dir, &ignored) == 0 && current.seed_index > 0;
}

static bool has_url(const struct membership *members, const char *url)
{
    for (size_t i = 0; i < members->n; i++) {
        for (size_t k = 0; k < members->items[i].peer_urls.n; k++) {
            if (strcmp(members->items[i].peer_urls.items[k].text, url) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* A restore changes the member IDs, so the peer URLs identify a member. */
static bool is_kept(const struct membership *members,
                    const Kvd__V1__TrustedMember *listed)
{
    for (size_t i = 0; i < listed->n_peer_urls; i++) {
        if (has_url(members, listed->peer_urls[i])) {
            return true;
        }
    }
    return false;
}

bool omitted_members_find(struct membership *out, const struct membership *members,
                          const struct trust_view *view, struct disk *disk,
                          const char *dir)
{
    const Kvd__V1__TrustedMember *own;
    size_t n_omitted = 0;

    if (view->peers == NULL) {
        return false;
    }
    own = endorsement_find_listed(view->peers, cert_key_id(view->own));
    for (size_t i = 0; i < view->peers->n_members && out->n < LIMIT_MEMBERS; i++) {
        const Kvd__V1__TrustedMember *listed = view->peers->members[i];
        const Kvd__V1__ListedKey *key = listed->key;
        bool is_omitted = listed != own && !is_kept(members, listed);
        struct config_urls urls = {0};

        if (key == NULL || key->member_id == 0 ||
            membership_find(out, key->member_id) != NULL) {
            continue;
        }
        for (size_t k = 0; is_omitted && k < listed->n_peer_urls; k++) {
            (void)config_urls_add(&urls, listed->peer_urls[k], NULL);
        }
        membership_add(out, key->member_id, key->name, &urls);
        config_urls_close(&urls);
        n_omitted += is_omitted;
    }
    if (n_omitted < membership_quorum(out) || !is_unstarted_restore(disk, dir)) {
        membership_close(out);
        return false;
    }
    out->cluster_id = members->cluster_id;
    return true;
}
