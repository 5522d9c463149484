/* The answers of /health, /livez and /readyz.
 *
 * /health is etcd's older page: one JSON object with the first reason found. /livez and
 * /readyz run the checks of a table; each failure names its check. Nothing here fails. */
#include "node/pages/health.h"

#include <string.h>

#include "base/buf_printf.h"
#include "base/mem.h"

enum {
    ON_LIVEZ = 1 << HEALTH_PAGE_LIVEZ,
    ON_READYZ = 1 << HEALTH_PAGE_READYZ,
    IF_INCLUDED = ON_READYZ << 1, /* only for a query that names the check */
};

/* A check returns NULL when it passes, else the reason. */

static const char *check_corruption(const struct health *health, bool read_ok)
{
    (void)read_ok;
    return health->diverged ? "alarm activated: CORRUPT" : NULL;
}

/* The loop that answers is the one that reads: whoever gets this answer could have read.
 */
static const char *check_local_read(const struct health *health, bool read_ok)
{
    (void)health;
    (void)read_ok;
    return NULL;
}

static const char *check_agreed_read(const struct health *health, bool read_ok)
{
    if (health->stopping) {
        return "etcdserver: server stopped";
    }
    if (health->waits_for[0] != '\0') {
        return health->waits_for;
    }
    if (!health->has_leader) {
        return "etcdserver: no leader";
    }
    if (health->lagging) {
        return "the member has stopped applying changes";
    }
    return read_ok ? NULL : "etcdserver: request timed out";
}

static const char *check_disk(const struct health *health, bool read_ok)
{
    (void)read_ok;
    if (health->disk_full) {
        return "the disk is full";
    }
    return health->disk_stalled ? "the disk is stalled" : NULL;
}

/* If the others cannot commit either, this member may be among the last that serve reads.
 */
static const char *check_space(const struct health *health, bool read_ok)
{
    (void)read_ok;
    return health->disk_full && health->quorum_stores
               ? "the disk is full, and a quorum has space"
               : NULL;
}

static const char *check_voter(const struct health *health, bool read_ok)
{
    (void)read_ok;
    return health->learner ? "the member is a learner" : NULL;
}

static const struct check {
    const char *name;
    unsigned pages;
    bool probes;
    const char *(*run)(const struct health *health, bool read_ok);
} checks[] = {
    {"data_corruption", ON_READYZ, false, check_corruption},
    {"serializable_read", ON_LIVEZ | ON_READYZ, false, check_local_read},
    {"linearizable_read", ON_READYZ, true, check_agreed_read},
    {"disk", ON_READYZ, false, check_disk},
    {"disk_minority", ON_READYZ | IF_INCLUDED, false, check_space},
    {"non_learner", ON_READYZ, false, check_voter},
};

static bool is_excluded(const struct health_query *query, const char *name)
{
    for (size_t i = 0; i < query->n_excluded; i++) {
        if (slice_eq(query->excluded[i], slice_str(name))) {
            return true;
        }
    }
    return false;
}

/* Exclusions hold for the page of all checks only. */
static bool is_asked(const struct check *check, enum health_page page,
                     const struct health_query *query)
{
    if (!(check->pages & 1u << page)) {
        return false;
    }
    if (query->check.len > 0) {
        return slice_eq(query->check, slice_str(check->name));
    }
    if ((check->pages & IF_INCLUDED) &&
        !slice_eq(query->included, slice_str(check->name))) {
        return false;
    }
    return !is_excluded(query, check->name);
}

/* Told, but no check: a backup that is missing is no reason to take a member out of
 * service. */
static void render_backup(const struct health *health, struct buf *out)
{
    const struct backup_summary *news = &health->backups;
    char text[BACKUP_STATUS_MAX];

    if (news->on) {
        backup_status_text(news, health->wall_ms, text);
        buf_printf(out, "[%c]backup %s\n",
                   news->late || news->trouble[0] != '\0' ? '!' : '+', text);
    }
}

static bool render_checks(enum health_page page, const struct health_query *query,
                          const struct health *health, bool read_ok, struct buf *out)
{
    bool well = true;

    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        if (is_asked(&checks[i], page, query) && checks[i].run(health, read_ok) != NULL) {
            well = false;
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        const char *why = checks[i].run(health, read_ok);

        if (!is_asked(&checks[i], page, query) || (well && !query->verbose)) {
            continue;
        }
        if (why == NULL) {
            buf_printf(out, "[+]%s ok\n", checks[i].name);
        } else {
            buf_printf(out, "[-]%s failed: %s\n", checks[i].name, why);
        }
    }
    if (page == HEALTH_PAGE_READYZ && query->verbose && query->check.len == 0) {
        render_backup(health, out);
        if (health->quorum_full) { /* no check: this member may be the last that reads */
            buf_printf(out, "[!]writes fail: too few connected voters have disk space\n");
        }
        if (health->renewal_fails) { /* no check either: the certificate is still valid */
            buf_printf(out, "[!]certificate renewal fails: %s\n", health->renewal_error);
        }
    }
    buf_printf(out, well ? "ok\n" : "\n");
    return well;
}

static const char *unhealthy_reason(const struct health_query *query,
                                    const struct health *health, bool read_ok)
{
    if (health->quota_exceeded && !is_excluded(query, "NOSPACE")) {
        return "ALARM NOSPACE";
    }
    if (health->diverged && !is_excluded(query, "CORRUPT")) {
        return "ALARM CORRUPT";
    }
    if (!health->has_leader && !health->needs_state && !query->serializable) {
        return "RAFT NO LEADER";
    }
    if (health->no_state) {
        return health->waits_for;
    }
    if (query->serializable) {
        return NULL;
    }
    if (!health->has_leader) {
        return "RAFT NO LEADER";
    }
    if (health->stopping) {
        return "RANGE ERROR:etcdserver: server stopped";
    }
    if (health->lagging) {
        return "RANGE ERROR:the member has stopped applying changes";
    }
    return read_ok ? NULL : "RANGE ERROR:etcdserver: request timed out";
}

static bool render_json(const struct health_query *query, const struct health *health,
                        bool read_ok, struct buf *out)
{
    const char *reason = unhealthy_reason(query, health, read_ok);

    if (reason == NULL) {
        buf_printf(out, "{\"health\":\"true\",\"reason\":\"\"}");
        return true;
    }
    buf_printf(out, "{\"health\":\"false\",\"reason\":\"%s\"}\n", reason);
    return false;
}

bool health_has_check(enum health_page page, struct slice check)
{
    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        if ((checks[i].pages & 1u << page) &&
            slice_eq(check, slice_str(checks[i].name))) {
            return true;
        }
    }
    return false;
}

bool health_needs_probe(enum health_page page, const struct health_query *query,
                        const struct health *health)
{
    if (!health->has_leader || health->stopping || health->lagging ||
        health->waits_for[0] != '\0') {
        return false; /* the answer is known */
    }
    if (page == HEALTH_PAGE_HEALTH) {
        return unhealthy_reason(query, health, false) != NULL &&
               unhealthy_reason(query, health, true) == NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(checks); i++) {
        if (checks[i].probes && is_asked(&checks[i], page, query)) {
            return true;
        }
    }
    return false;
}

bool health_render(enum health_page page, const struct health_query *query,
                   const struct health *health, bool read_ok, struct buf *out)
{
    if (page == HEALTH_PAGE_HEALTH) {
        return render_json(query, health, read_ok, out);
    }
    return render_checks(page, query, health, read_ok, out);
}
