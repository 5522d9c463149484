#include "cli/setup/supervise_round.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hex.h"
#include "base/log.h"
#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/setup/auto_init.h"
#include "cli/setup/census.h"
#include "cli/setup/container_volume.h"
#include "node/pki/join_secret.h"

#define FORMER                                                                           \
    "this member was removed, replaced, or dropped by a recovery, and its files are "    \
    "kept. To set them aside and join the cluster again, run kvd join in this container"

/* Of containers that share the directory, the first link wins. */
void supervise_round_create_secret(const char *path)
{
    char *draft = mem_printf("%s.XXXXXX", path);
    uint8_t random[JOIN_SECRET_MIN];
    char text[2 * sizeof(random) + 1];
    int fd = access(path, F_OK) != 0 && errno == ENOENT ? mkostemp(draft, O_CLOEXEC) : -1;

    if (fd >= 0 && RAND_priv_bytes(random, sizeof(random)) == 1) {
        hex_encode(random, sizeof(random), text);
        text[sizeof(text) - 1] = '\n';
        if (write(fd, text, sizeof(text)) == sizeof(text) && fsync(fd) == 0 &&
            link(draft, path) == 0) {
            (void)file_sync_parent(path);
            log_info("join-secret-created", "created the join secret",
                     LOG_TEXT("file", path));
        }
    }
    if (fd >= 0) {
        close(fd);
        (void)unlink(draft);
    }
    explicit_bzero(random, sizeof(random));
    explicit_bzero(text, sizeof(text));
    free(draft);
}

/* Without the mark the member still stops, and is asked about before its next start. */
static void retire(const struct container *c, const struct cert *key, const char *by)
{
    struct err err = {0};

    (void)container_volume_retire(c, key, &err);
    log_warn("member-former", "the cluster has removed this member's key",
             LOG_TEXT("from", by), LOG_TEXT("error", err.text));
}

static void explain_rival(const struct container *c, uint64_t own,
                          const struct sighting *rival, struct supervise_round *out)
{
    char *other = rival != NULL ? mem_printf("%s serves cluster %016" PRIx64,
                                             rival->address, rival->cluster_id)
                                : mem_strdup("another container has served another one");
    char *file = container_volume_yield_file(c, own);
    bool waits = out->duty != DUTY_RUN;

    err_set(&out->reason, ERR_REFUSED,
            "this member is in cluster %016" PRIx64 ", but %s. To keep this member's "
            "cluster, stop the containers of the other%s%s. To keep the other, run kvd "
            "join --force in this container, which sets its data aside",
            own, other, waits ? ", and delete " : "", waits ? file : "");
    free(file);
    free(other);
}

/* A member that is running keeps running. If the volume cannot record that a stopped one
 * yields, it does so only while the other cluster responds. */
static void check_rivals(const struct container *c, const struct container_volume *volume,
                         const struct census *census, struct supervise_round *out)
{
    uint64_t own = volume->cluster_id;
    const struct sighting *rival = container_plan_rival(census->others, census->n, own);
    bool yields = out->is_stopped &&
                  container_plan_yields(census->others, census->n, own,
                                        volume->predecessor, volume->has_yielded);

    if (yields != volume->has_yielded) {
        (void)container_volume_set_yielded(c, own, yields, &(struct err){0});
    }
    out->duty = yields ? WAIT_FOR_ONE_CLUSTER : DUTY_RUN;
    out->has_rival = !yields && rival != NULL;
    if (yields || rival != NULL) {
        explain_rival(c, own, rival, out);
    }
}

static void prepare_duty(const struct container *c, const struct container_volume *volume,
                         const struct census *census, struct supervise_round *out)
{
    if (out->duty == DUTY_RETIRE) {
        retire(c, volume->key, census->cause->address);
        out->duty = WAIT_AS_FORMER;
    }
    if (out->duty == DUTY_JOIN &&
        census_invite(census, c, &out->token, &out->reason) == 0) {
        err_set(&out->reason, ERR_BUSY, "joining the cluster at %s",
                out->token.endpoints);
    } else if (out->duty == DUTY_JOIN) {
        out->duty = WAIT_FOR_QUORUM;
    } else if (out->duty == WAIT_AS_FORMER) {
        err_set(&out->reason, ERR_REFUSED, FORMER);
    } else if (out->duty == WAIT_FOR_SETUP) {
        err_set(&out->reason, ERR_BUSY, "kvd init or kvd join is running here");
    } else if (out->duty == WAIT_FOR_REPETITION || out->duty == WAIT_AS_UNUSABLE) {
        out->reason = volume->why;
    } else if (out->duty != DUTY_RUN) {
        census_explain(census, c, out->duty, &out->reason);
    }
}

/* The command checks all of this again, while the other containers can see it. */
static bool may_init(const struct container *c, const struct container_volume *volume,
                     struct census *census, struct supervise_round *out)
{
    bool all_are_empty = out->duty == WAIT_FOR_INIT;

    if (!c->auto_init || c->n_before != 0) {
        return false;
    }
    if (out->duty == WAIT_FOR_REPETITION && volume->is_auto_init) {
        all_are_empty = census_take(census, c, NULL, &out->reason) == 0 &&
                        census->outlook == OUTLOOK_EMPTY;
    }
    if (!all_are_empty || auto_init_check(c, &out->reason) != 0) {
        return false;
    }
    err_set(&out->reason, ERR_BUSY,
            "all volumes are empty, so kvd init runs automatically");
    return true;
}

void supervise_round_run(const struct container *c, struct supervise_round *out)
{
    struct census *census = mem_zero(sizeof(*census));
    bool has_setup = container_is_locked(c, LOCK_SETUP);
    struct container_volume volume;
    bool is_member;
    int rc = 0;

    supervise_round_create_secret(c->secret_file);
    container_volume_open(&volume, c);
    is_member = volume.state == CONTAINER_MEMBER;
    /* A command that has completed its member waits until that member runs. */
    if (has_setup && !is_member && volume.state != CONTAINER_FORMER) {
        volume.state = CONTAINER_SETUP;
    }
    census->outlook = OUTLOOK_SILENT;
    if (container_plan_asks(volume.state) && (!is_member || volume.key != NULL)) {
        rc = census_take(census, c, volume.key, &out->reason);
    }
    out->has_quorum = census->outlook == OUTLOOK_QUORUM;
    out->has_silent = false;
    for (size_t i = 0; i < census->n; i++) {
        out->has_silent |= census->others[i].state == CONTAINER_SILENT;
    }
    if (rc != 0 && !is_member) {
        out->duty = WAIT_FOR_PROOF;
    } else {
        out->duty = container_plan_duty(volume.state, census->outlook);
        prepare_duty(c, &volume, census, out);
    }
    out->has_rival = false;
    if (out->duty == DUTY_RUN) {
        check_rivals(c, &volume, census, out);
    }
    out->may_init = may_init(c, &volume, census, out);
    out->is_alone = volume.is_alone;
    container_volume_close(&volume);
    free(census);
}
