#include "node/peer/membership.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/config/config_value.h"
#include "node/datadir/identity.h"

struct member *membership_add(struct membership *m, uint64_t id, const char *name,
                              const struct config_urls *peer_urls)
{
    size_t at = m->n;

    CHECK(m->n < LIMIT_MEMBERS && membership_find(m, id) == NULL);
    while (at > 0 && m->items[at - 1].id > id) {
        at--;
    }
    memmove(&m->items[at + 1], &m->items[at], (m->n - at) * sizeof(m->items[0]));
    m->items[at] = (struct member){
        .id = id,
        .place = (unsigned)m->n,
        .name = mem_strdup(name),
    };
    config_urls_copy(&m->items[at].peer_urls, peer_urls);
    m->n++;
    return &m->items[at];
}

int membership_init(struct membership *out, const struct config *config, struct err *err)
{
    struct membership m = {0};
    uint64_t ids[LIMIT_MEMBERS];
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < config->n_peers; i++) {
        const struct config_peer *peer = &config->peers[i];
        uint64_t id = identity_member_id(&peer->urls, config->cluster_token);
        const struct member *other = membership_find(&m, id);

        if (other != NULL) {
            rc = err_set(err, ERR_INVALID,
                         "--initial-cluster gives %s and %s the same peer URLs",
                         other->name, peer->name);
            break;
        }
        membership_add(&m, id, peer->name, &peer->urls);
        if (strcmp(peer->name, config->name) == 0) {
            m.self = id;
        }
    }
    if (rc == 0 && m.self == 0) {
        rc = err_set(err, ERR_INVALID,
                     "--initial-cluster does not list this member (--name %s)",
                     config->name);
    }
    if (rc != 0) {
        membership_close(&m);
        return rc;
    }
    for (size_t i = 0; i < m.n; i++) {
        ids[i] = m.items[i].id;
    }
    m.cluster_id = identity_cluster_id(ids, m.n);
    *out = m;
    return 0;
}

static void close_member(struct member *member)
{
    free(member->name);
    config_urls_close(&member->peer_urls);
    config_urls_close(&member->other_urls);
}

void membership_close(struct membership *m)
{
    for (size_t i = 0; i < m->n; i++) {
        close_member(&m->items[i]);
    }
    m->n = 0;
}

static struct member *find(struct membership *m, uint64_t id)
{
    return (struct member *)membership_find(m, id);
}

void membership_remove(struct membership *m, uint64_t id)
{
    struct member *member = find(m, id);

    CHECK(member != NULL);
    close_member(member);
    m->n--;
    memmove(member, member + 1, (size_t)(&m->items[m->n] - member) * sizeof(*member));
}

unsigned membership_replace(struct membership *m, struct membership *next)
{
    unsigned taken = 0;
    unsigned fresh = 0;

    for (size_t i = 0; i < next->n; i++) {
        const struct member *known = membership_find(m, next->items[i].id);

        if (known != NULL) {
            taken |= 1u << known->place;
        }
    }
    for (size_t i = 0; i < next->n; i++) {
        struct member *known = find(m, next->items[i].id);
        unsigned place = 0;

        while (known == NULL && taken & 1u << place) {
            place++;
        }
        next->items[i].place = known != NULL ? known->place : place;
        CHECK(next->items[i].place < LIMIT_MEMBERS);
        taken |= 1u << next->items[i].place;
        fresh |= known == NULL ? 1u << place : 0;
        if (known != NULL) {
            next->items[i].other_urls = known->other_urls;
            known->other_urls.n = 0;
        }
    }
    membership_close(m);
    memcpy(m->items, next->items, next->n * sizeof(m->items[0]));
    m->n = next->n;
    next->n = 0;
    return fresh;
}

static size_t number_of(const struct config_urls *urls, const char *text)
{
    size_t i = 0;

    while (i < urls->n && strcmp(urls->items[i].text, text) != 0) {
        i++;
    }
    return i;
}

size_t membership_note_url(struct membership *m, uint64_t id, const char *url)
{
    struct member *member = find(m, id);
    struct config_urls one = {0};
    struct config_urls *others = &member->other_urls;
    size_t number = number_of(&member->peer_urls, url);

    if (number < member->peer_urls.n) {
        return number;
    }
    number = number_of(others, url);
    if (number == others->n && config_urls_add(&one, url, NULL) == 0) {
        if (others->n == CONFIG_URLS_MAX) { /* the latest URL wins */
            number = --others->n;
            free(others->items[number].text);
            free(others->items[number].address);
        }
        others->items[others->n++] = one.items[0];
    }
    return member->peer_urls.n + number;
}

const struct config_url *member_url(const struct member *member, size_t number)
{
    const struct config_urls *urls = &member->peer_urls;
    const struct config_urls *others = &member->other_urls;

    if (urls->n + others->n == 0) {
        return NULL;
    }
    number %= urls->n + others->n;
    return number < urls->n ? &urls->items[number] : &others->items[number - urls->n];
}

const struct member *membership_find(const struct membership *m, uint64_t id)
{
    for (size_t i = 0; i < m->n; i++) {
        if (m->items[i].id == id) {
            return &m->items[i];
        }
    }
    return NULL;
}

size_t membership_voters(const struct membership *m)
{
    size_t voters = 0;

    for (size_t i = 0; i < m->n; i++) {
        voters += !m->items[i].learner;
    }
    return voters;
}
