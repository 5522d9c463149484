#include "node/peer/roster.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_value.h"

#define FORMAT         1
#define RETRY_MS       30000
#define SAVED_NAME_MAX 100 /* a longer name is omitted */
#define NAMELESS       "=" /* no name contains this character */

/* ---- the file: a line for each member ---- */

static size_t render_member(const struct member *member, char *text, size_t capacity)
{
    const struct config_urls *urls = &member->peer_urls;
    const char *name = member->name[0] != '\0' && strlen(member->name) <= SAVED_NAME_MAX
                           ? member->name
                           : NAMELESS;
    size_t len = (size_t)snprintf(text, capacity, "%016" PRIx64 " %s %s", member->id,
                                  member->learner ? "learner" : "voter", name);

    for (size_t i = 0; i < urls->n; i++) {
        if (len + strlen(urls->items[i].text) + 2 < capacity) {
            len +=
                (size_t)snprintf(text + len, capacity - len, " %s", urls->items[i].text);
        }
    }
    return len + (size_t)snprintf(text + len, capacity - len, "\n");
}

void roster_render(const struct membership *m, char text[SMALLFILE_MAX])
{
    static const size_t line_max = (SMALLFILE_MAX - 64) / LIMIT_MEMBERS;
    size_t len = (size_t)snprintf(text, SMALLFILE_MAX, "kvd-members %d\n", FORMAT);

    for (size_t i = 0; i < m->n; i++) {
        len += render_member(&m->items[i], text + len, line_max);
    }
    atomic_file_seal(text);
}

/* ---- writing ---- */

void roster_init(struct roster *roster, struct env *env, const char *dir)
{
    *roster = (struct roster){.env = env, .dir = dir};
}

void roster_set(struct roster *roster, const struct membership *m)
{
    roster_render(m, roster->text);
    roster->changed = true;
    roster->retry_ms = 0;
}

static void run_write(struct env_job *job)
{
    struct roster *roster = container_of(job, struct roster, job);

    roster->rc = atomic_file_replace(roster->env->disk, roster->dir, "MEMBERS",
                                     roster->job_text, &roster->err);
}

/* Nothing depends on the file while the state exists, so a failure is only logged. */
static void on_written(struct env_job *job)
{
    struct roster *roster = container_of(job, struct roster, job);

    roster->writing = false;
    if (roster->rc != 0) {
        log_warn("members-not-noted", "cannot save the member list; retrying",
                 LOG_TEXT("why", roster->err.text));
        roster->changed = true;
        roster->retry_ms = env_mono_ms(roster->env) + RETRY_MS;
    }
}

void roster_turn(struct roster *roster, uint64_t now_ms)
{
    if (roster->changed && !roster->writing && now_ms >= roster->retry_ms) {
        roster->changed = false;
        roster->writing = true;
        strcpy(roster->job_text, roster->text);
        roster->job = (struct env_job){.run = run_write, .done = on_written};
        env_submit(roster->env, ENV_LANE_WORK, &roster->job);
    }
}

bool roster_idle(const struct roster *roster)
{
    return !roster->writing;
}

/* ---- reading ---- */

static int parse_member(struct membership *out, char *line)
{
    const char *id_text = strsep(&line, " ");
    const char *role = strsep(&line, " ");
    const char *name = strsep(&line, " ");
    struct config_urls urls = {0};
    uint64_t id;
    int rc = 0;

    if (name == NULL || sscanf(id_text, "%" SCNx64, &id) != 1 ||
        out->n == LIMIT_MEMBERS || membership_find(out, id) != NULL) {
        return ERR_CORRUPT;
    }
    while (rc == 0 && line != NULL) {
        rc = config_urls_add(&urls, strsep(&line, " "), NULL);
    }
    if (rc == 0) {
        name = strcmp(name, NAMELESS) == 0 ? "" : name;
        membership_add(out, id, name, &urls)->learner = strcmp(role, "learner") == 0;
    }
    config_urls_close(&urls);
    return rc;
}

static int load(struct membership *out, struct disk *disk, const char *dir,
                struct err *err)
{
    char text[SMALLFILE_MAX];
    char *rest = text;
    char *line;
    int rc = atomic_file_read(disk, dir, "MEMBERS", text, err);

    if (rc != 0) {
        return rc;
    }
    if (!atomic_file_is_sealed(text)) {
        return err_set(err, ERR_CORRUPT, "%s/MEMBERS is damaged", dir);
    }
    strsep(&rest, "\n");
    while (rc == 0 && (line = strsep(&rest, "\n")) != NULL &&
           strncmp(line, "crc ", 4) != 0) {
        rc = parse_member(out, line);
    }
    return rc != 0 ? err_set(err, ERR_CORRUPT, "%s/MEMBERS is damaged", dir) : 0;
}

int roster_read(struct membership *out, struct disk *disk, const char *dir,
                struct err *err)
{
    int rc = load(out, disk, dir, err);

    if (rc != 0) {
        membership_close(out);
    }
    return rc;
}

bool roster_exists(struct disk *disk, const char *dir)
{
    char text[SMALLFILE_MAX];
    struct err err;

    return atomic_file_read(disk, dir, "MEMBERS", text, &err) == 0;
}

/* ---- without the file ---- */

/* Whether the cluster began with only this member. */
static bool is_founder(const struct identity *id)
{
    return identity_cluster_id(&id->member_id, 1) == id->cluster_id;
}

/* Until a member is added or removed, the cluster ID shows whether the list is
 * complete. */
static int recall_founders(struct membership *out, const struct identity *id,
                           const struct config *config, struct err *err)
{
    int rc = membership_init(out, config, err);

    if (rc != 0) {
        return rc;
    }
    if (out->cluster_id != id->cluster_id) {
        rc =
            err_set(err, ERR_INVALID,
                    "%s belongs to cluster %016" PRIx64
                    ", but --initial-cluster and --initial-cluster-token give %016" PRIx64
                    "; use the values from the first start, or choose another --data-dir",
                    config->data_dir, id->cluster_id, out->cluster_id);
    } else if (out->self != id->member_id) {
        rc = err_set(err, ERR_INVALID,
                     "%s belongs to member %016" PRIx64
                     ", but --name identifies member %016" PRIx64
                     "; use the name from the first start, or choose another --data-dir",
                     config->data_dir, id->member_id, out->self);
    }
    if (rc != 0) {
        membership_close(out);
    }
    return rc;
}

/* ---- with the file ---- */

static bool share_url(const struct config_urls *a, const struct config_urls *b)
{
    for (size_t i = 0; i < a->n; i++) {
        for (size_t k = 0; k < b->n; k++) {
            if (strcmp(a->items[i].text, b->items[k].text) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* A member may change its name or its URLs. If it changes both, or has another member's
 * name, it was given the wrong directory. */
static int check_owner(const struct membership *m, const struct config *config,
                       struct err *err)
{
    const struct member *self = membership_find(m, m->self);
    const struct member *same_name = NULL;

    for (size_t i = 0; i < m->n; i++) {
        same_name =
            strcmp(m->items[i].name, config->name) == 0 ? &m->items[i] : same_name;
    }
    if (self == NULL || self->name[0] == '\0' || same_name == self ||
        (same_name == NULL && share_url(&self->peer_urls, &config->advertise_peer))) {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "%s belongs to member %s, but --name=%s is %s; start with --name=%s, "
                   "or choose another --data-dir",
                   config->data_dir, self->name, config->name,
                   same_name != NULL ? "another member"
                                     : "configured with different peer URLs",
                   self->name);
}

int roster_load(struct membership *out, const struct identity *id,
                const struct config *config, struct disk *disk, struct err *err)
{
    struct membership m = {0};
    int rc = roster_read(&m, disk, config->data_dir, err);
    bool damaged = rc == ERR_CORRUPT;

    if (damaged) {
        log_warn("members-damaged", "the MEMBERS file is damaged; recreating it",
                 LOG_TEXT("damage", err->text));
    }
    if (damaged || (rc == ERR_NOT_FOUND && is_founder(id))) {
        membership_add(&m, id->member_id, config->name, &config->advertise_peer);
        rc = 0;
    } else if (rc == ERR_NOT_FOUND) {
        rc = recall_founders(&m, id, config, err);
    }
    if (rc != 0) {
        membership_close(&m);
        return rc;
    }
    m.cluster_id = id->cluster_id;
    m.self = id->member_id;
    rc = check_owner(&m, config, err);
    if (rc != 0) {
        membership_close(&m);
        return rc;
    }
    if (!damaged && m.n == 1 && config->n_peers > 1) {
        log_warn("initial-cluster-ignored",
                 "the data directory belongs to a single-member cluster, but "
                 "--initial-cluster lists several members; to restore those as one "
                 "cluster, pass the same list to every snapshot restore",
                 LOG_TEXT("data_dir", config->data_dir));
    }
    *out = m;
    return 0;
}
