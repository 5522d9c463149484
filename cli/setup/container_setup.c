#include "cli/setup/container_setup.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/lib/socket.h"
#include "cli/setup/auto_init.h"
#include "cli/setup/census.h"
#include "cli/setup/container_beacon.h"
#include "cli/setup/container_volume.h"
#include "cli/setup/network.h"

#define SUPERVISOR_MS 5000
#define NAMES_MS      45000 /* Kubernetes caches names for 30 seconds */
#define HANDOVER_MS   2000  /* between a supervisor and its kvd, no port responds */
#define POLL_MS       500

int container_setup_open(struct installation *in, struct container *c, struct err *err)
{
    struct setup_options *o = &in->options;
    int64_t deadline_ms = clock_after(SUPERVISOR_MS);

    if (o->name || o->address || o->listen || o->client_port != 0 || o->peer_port != 0) {
        return err_set(
            err, ERR_INVALID,
            "the name, address and ports follow from KVD_JOIN_ADDRESSES; omit "
            "those options, or pass --dir for a member that you start yourself");
    }
    in->container = c;
    if (container_open(c, err) != 0) {
        return err->code;
    }
    while (!container_is_locked(c, LOCK_SUPERVISOR)) {
        if (clock_ms() >= deadline_ms) {
            return err_set(err, ERR_NOT_FOUND,
                           "KVD_JOIN_ADDRESSES is set, but no kvd supervise runs in %s; "
                           "run this command through exec in the running container",
                           c->dir);
        }
        usleep(POLL_MS * 1000);
    }
    if (!in->is_unattended && !container_lock(c, LOCK_SETUP, true)) {
        return err_set(err, ERR_IO, "cannot lock a file in %s", c->dir);
    }
    o->dir = c->dir;
    o->name = c->name;
    o->address = c->own.host;
    o->listen = c->listen;
    o->client_port = c->own.port;
    o->peer_port = c->own.port + 1;
    return 0;
}

int64_t container_setup_deadline_ms(const struct installation *in)
{
    return clock_after(in->options.patience_ms != 0 ? in->options.patience_ms : NAMES_MS);
}

/* Returns false once the time is up. */
static bool wait_for(const char *what, int64_t deadline_ms, bool *has_printed)
{
    if (clock_ms() >= deadline_ms) {
        return false;
    }
    if (!*has_printed) {
        fprintf(stderr, "waiting: %s\n", what);
        *has_printed = true;
    }
    usleep(POLL_MS * 1000);
    return true;
}

/* ---- kvd join ---- */

static int try_invitation(struct installation *in, const struct census *census,
                          struct token *token, bool *is_done, struct err *err)
{
    const struct container *c = in->container;
    struct container_volume volume;

    container_volume_open(&volume, c);
    container_volume_close(&volume);
    if (census->outlook != OUTLOOK_QUORUM) {
        enum container_state like =
            volume.state == CONTAINER_FORMER ? CONTAINER_BACKUPS : CONTAINER_EMPTY;

        census_explain(census, c, container_plan_duty(like, census->outlook), err);
        return ERR_REFUSED;
    }
    *is_done = true;
    if (volume.state == CONTAINER_MEMBER && container_is_locked(c, LOCK_MEMBER) &&
        volume.cluster_id == census->cause->cluster_id) {
        printf(
            "Member %s is already running in the cluster of %s; nothing was changed.\n",
            c->name, census->cause->address);
        return 0;
    }
    if (in->options.dry_run) {
        printf("Would set aside the files of any former member, and join the cluster of "
               "%s.\nThis was a dry run; nothing was changed.\n",
               census->cause->address);
        return 0;
    }
    *is_done = false;
    in->options.force |= volume.state == CONTAINER_FORMER; /* it can never run again */
    return census_invite(census, c, token, err);
}

int container_setup_invite(struct installation *in, struct token *token, bool *is_done,
                           struct err *err)
{
    struct census *census = arena_zero(&in->arena, sizeof(*census));
    int64_t deadline_ms = container_setup_deadline_ms(in);
    bool has_printed = false;

    do {
        if (census_take(census, in->container, NULL, err) != 0) {
            return err->code;
        }
        if (try_invitation(in, census, token, is_done, err) == 0) {
            return 0;
        }
    } while (wait_for(err->text, deadline_ms, &has_printed));
    return err_prefix(err, err->code, "nothing was changed");
}

/* ---- before a recovery ---- */

/* A census omits its own container, so this one asks as if from another. */
static bool own_member_is_starting(const struct container *c, struct census *census)
{
    struct container other = *c;
    struct container_volume volume;

    container_volume_open(&volume, c);
    container_volume_close(&volume);
    other.others[0] = c->own;
    other.n_others = 1;
    return volume.state == CONTAINER_MEMBER &&
           census_take(census, &other, NULL, &(struct err){0}) == 0 &&
           census->others[0].cluster_id == 0;
}

/* A member that was seen waiting is silent or unverified until its kvd serves. */
static const char *find_starting(const struct census *census,
                                 bool is_starting[LIMIT_MEMBERS])
{
    const char *found = NULL;

    for (size_t i = 0; i < census->n; i++) {
        enum container_state state = census->others[i].state;

        if (state != CONTAINER_SILENT && state != CONTAINER_UNVERIFIED) {
            is_starting[i] = state == CONTAINER_MEMBER;
        }
        found = is_starting[i] ? census->others[i].address : found;
    }
    return found;
}

/* A survivor reads its own data, running or not. Later checks deal with a quorum. */
int container_setup_settle(struct installation *in, struct err *err)
{
    const struct container *c = in->container;
    struct census *census = arena_zero(&in->arena, sizeof(*census));
    int64_t deadline_ms = container_setup_deadline_ms(in);
    bool is_starting[LIMIT_MEMBERS] = {0};
    bool has_printed = false;

    if (in->options.force) {
        return 0;
    }
    do {
        const char *address;

        if (census_take(census, c, NULL, err) != 0) {
            return err_prefix(err, err->code, "nothing was changed");
        }
        if (census->outlook <= OUTLOOK_QUORUM) {
            return 0;
        }
        address = find_starting(census, is_starting);
        if (address == NULL && in->goal == GOAL_RESTORE &&
            own_member_is_starting(c, census)) {
            address = c->own.text;
        }
        if (address == NULL) {
            return 0;
        }
        err_set(err, ERR_REFUSED,
                "%s has a member that is not serving yet, and may have later writes",
                address);
    } while (wait_for(err->text, deadline_ms, &has_printed));
    in->remedy = "See that container's log, and repeat this command once its member "
                 "runs. To lose any such writes, add --force";
    return err_prefix(err, err->code, "nothing was changed");
}

static bool is_compared(struct installation *in, const struct old_cluster *old,
                        const struct container_address *other)
{
    const char *ip = network_canonical_ip(in, other->host);
    const char *url = installation_url(in, ip ? ip : other->host, other->port + 1);

    for (size_t i = 0; old != NULL && i < old->n_members; i++) {
        if (old->members[i].running &&
            strcasecmp(old->members[i].is.peer_url, url) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- before kvd init ---- */

static const char *find_remedy(const struct installation *in,
                               const struct sighting *other)
{
    static const char *const remedies[N_CONTAINER_STATES] = {
        [CONTAINER_BACKUPS] = ("Restore them with kvd init --from in that container. To "
                               "create an empty cluster instead, add --force"),
        [CONTAINER_SETUP] = "Let that command finish, and repeat this one if it fails",
        [CONTAINER_QUORUM] = ("An empty container joins that cluster automatically, and "
                              "any other with kvd join. To replace the cluster, stop the "
                              "other containers first"),
        [CONTAINER_UNVERIFIED] = ("Give all containers the same join secret and kvd "
                                  "version, or stop that one"),
        [CONTAINER_SILENT] = ("Start it, or correct KVD_JOIN_ADDRESSES. If it has never "
                              "had a member, add --force"),
    };

    if (in->goal == GOAL_CREATE && other->has_other_list) {
        return "It has another KVD_JOIN_ADDRESSES: restart all containers with one list";
    }
    if (remedies[other->state] != NULL) {
        return remedies[other->state];
    }
    if (in->goal == GOAL_CREATE) {
        return "To keep that data, see that container's log. To discard it, remove that "
               "container's volume";
    }
    if (in->options.stop_before != NULL && other->state != CONTAINER_INTERRUPTED) {
        return "If it also logs apply-failed, stop that container and repeat this "
               "command";
    }
    if (in->goal == GOAL_SURVIVOR && other->state != CONTAINER_INTERRUPTED) {
        return "That member was not compared with this one. If it has just started, "
               "repeat this command. To lose any writes that only it has, add --force";
    }
    return other->state == CONTAINER_INTERRUPTED
               ? "Repeat that command there or, to abandon it, add --force"
               : "It may have later writes than the backups: run kvd init "
                 "--from-survivor "
                 "there or, to lose those writes, add --force";
}

static bool objects(const struct installation *in, const struct sighting *other)
{
    enum container_consent consent = container_plan_consent(in->goal, other);

    return consent == CONSENT_NO || (consent == CONSENT_FORCE && !in->options.force);
}

/* Of two simultaneous commands, the later one in the list gives up at once. */
static bool may_pass(const struct installation *in, const struct sighting *other,
                     size_t i)
{
    return other->state == CONTAINER_SETUP
               ? i >= in->container->n_before
               : other->state == CONTAINER_SILENT || other->state == CONTAINER_UNVERIFIED;
}

/* Prefers an objection that waiting will not end. */
static const struct sighting *find_objection(const struct installation *in,
                                             const struct census *census, bool *is_final)
{
    const struct sighting *found = NULL;

    for (size_t i = 0; i < census->n && !*is_final; i++) {
        if (objects(in, &census->others[i])) {
            found = &census->others[i];
            *is_final = !may_pass(in, found, i);
        }
    }
    return found;
}

/* Such a container may be about to run the member of a command that was killed there. */
static bool is_unsettled(const struct census *census)
{
    for (size_t i = 0; i < census->n; i++) {
        enum container_state state = census->others[i].state;

        if (state == CONTAINER_MEMBER || state == CONTAINER_RUNNING ||
            state == CONTAINER_UNVERIFIED || state == CONTAINER_SILENT) {
            return true;
        }
    }
    return false;
}

static void note_awaited(struct container *c, const struct census *census)
{
    for (size_t i = 0; i < census->n; i++) {
        c->is_awaited[i] |=
            census->others[i].state < N_VOLUME_STATES &&
            container_plan_duty(census->others[i].state, OUTLOOK_QUORUM) == DUTY_JOIN;
    }
}

static int check_own_volume(struct installation *in, struct err *err)
{
    struct container_volume volume;

    container_volume_open(&volume, in->container);
    container_volume_close(&volume);
    if (volume.state == CONTAINER_UNUSABLE) {
        return err_set(err, ERR_EXISTS, "nothing was changed: %s", volume.why.text);
    }
    if (volume.state == CONTAINER_BACKUPS && !in->options.force) {
        return err_set(
            err, ERR_EXISTS,
            "%s has backups; nothing was changed. Restore them with kvd init "
            "--from %s --ca-key -, with the saved CA key on standard input. To "
            "create an empty cluster instead, add --force",
            in->backup_dir, installation_quote(in, in->backup_dir));
    }
    return 0;
}

static int check_others(struct installation *in, const struct old_cluster *old,
                        struct err *err)
{
    struct census *census = arena_zero(&in->arena, sizeof(*census));
    int64_t deadline_ms = container_setup_deadline_ms(in);
    bool has_printed = false;
    bool is_repeated = false;

    while (census_take(census, in->container, NULL, err) == 0) {
        bool is_final = false;
        const struct sighting *other;

        for (size_t i = 0; i < census->n; i++) {
            census->others[i].is_compared =
                is_compared(in, old, &in->container->others[i]);
        }
        other = find_objection(in, census, &is_final);
        if (other == NULL && (is_repeated || !is_unsettled(census))) {
            note_awaited(in->container, census);
            return 0;
        }
        if (other == NULL) {
            is_repeated = true;
            usleep(HANDOVER_MS * 1000);
            continue;
        }
        census_describe(other, err);
        if (is_final || !wait_for(err->text, deadline_ms, &has_printed)) {
            in->remedy = find_remedy(in, other);
            break;
        }
    }
    return err_prefix(err, err->code, "nothing was changed");
}

/* A running cluster is the better explanation for backups, so the others come first. */
int container_setup_check(struct installation *in, const struct old_cluster *old,
                          struct err *err)
{
    int rc;

    if (!in->options.dry_run) {
        container_beacon_start(in->container);
    }
    rc = check_others(in, old, err);
    if (rc == 0 && in->is_auto_init) {
        rc = auto_init_check(in->container, err);
    }
    return rc == 0 && in->action == ACTION_BEGIN ? check_own_volume(in, err) : rc;
}

/* ---- after kvd init ---- */

static const struct sighting *find_missing(struct container *c,
                                           const struct census *census,
                                           uint64_t cluster_id)
{
    note_awaited(c, census);
    for (size_t i = 0; i < census->n; i++) {
        const struct sighting *other = &census->others[i];

        if (other->cluster_id == cluster_id ? !other->is_voter : c->is_awaited[i]) {
            return other;
        }
    }
    return NULL;
}

static void print_others(const struct census *census, uint64_t cluster_id)
{
    puts("");
    for (const struct sighting *other = census->others;
         other < census->others + census->n; other++) {
        struct err text;

        if (other->cluster_id == cluster_id) {
            printf("%s is a voting member.\n", other->address);
        } else {
            census_describe(other, &text);
            printf("Not in this cluster: %s. Unless its volume is empty, run kvd join in "
                   "that container.\n",
                   text.text);
        }
    }
}

int container_setup_await(struct installation *in, struct err *err)
{
    struct census *census = arena_zero(&in->arena, sizeof(*census));
    int64_t deadline_ms = clock_after(in->options.timeout_ms);
    const struct sighting *missing;
    struct container_volume volume;
    bool has_printed = false;

    container_beacon_stop(in->container);
    container_volume_open(&volume, in->container);
    container_volume_close(&volume);
    if (volume.cluster_id == 0) {
        return 0; /* a repeated command has warned that the member is not serving */
    }
    do {
        if (census_take(census, in->container, NULL, err) != 0) {
            return err->code;
        }
        missing = find_missing(in->container, census, volume.cluster_id);
        if (missing == NULL) {
            print_others(census, volume.cluster_id);
            return 0;
        }
    } while (wait_for("the empty containers are joining", deadline_ms, &has_printed));
    return err_set(
        err, ERR_TIMEOUT,
        "member %s is running, but %s has not joined yet; see that container's "
        "log. It keeps trying, and needs no further command",
        in->record.name, missing->address);
}
