#include "cli/setup/container_volume.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hex.h"
#include "base/mem.h"
#include "cli/setup/inspect.h"
#include "cli/setup/member_config.h"
#include "cli/setup/network.h"
#include "node/backup/backup_folders.h"
#include "node/offline/member_dir.h"
#include "node/pki/trust_dir.h"

#define MARK         "removed-"
#define MARK_SIZE    (sizeof(MARK) + (size_t)2 * KEY_ID_SIZE)
#define YIELD_FORMAT "yielded-%016" PRIx64

static void name_mark(const struct cert *key, char name[MARK_SIZE])
{
    hex_encode(cert_key_id(key), KEY_ID_SIZE, stpcpy(name, MARK));
}

char *container_volume_yield_file(const struct container *c, uint64_t cluster_id)
{
    return mem_printf("%s/trust/" YIELD_FORMAT, c->dir, cluster_id);
}

static int put_mark(const struct container *c, const char *name, struct err *err)
{
    char *trust_dir = mem_printf("%s/trust", c->dir);
    int rc = trust_dir_put(trust_dir, name, slice_str(""), err);

    free(trust_dir);
    return rc;
}

static bool has_data(const char *dir)
{
    struct dirent **entries = NULL;
    int n = scandir(dir, &entries, member_dir_is_data, NULL);

    for (int i = 0; i < n; i++) {
        free(entries[i]);
    }
    free((void *)entries);
    return n > 0;
}

/* The container files of kvd 0.5.0 put the data in the volume's root or in data/, and
 * etcd puts it in member/. */
static const char *find_manual_data(struct installation *in)
{
    const char *last = strrchr(in->root, '/');
    const char *volume =
        installation_printf(in, "%.*s", (int)(last - in->root), in->root);
    const char *below = installation_printf(in, "%s/data", volume);

    if (strcmp(last, "/member") != 0) {
        return NULL;
    }
    if (has_data(volume) || installation_has(in, in->root, "wal")) {
        return volume;
    }
    return has_data(below) ? below : NULL;
}

bool container_volume_has_backups(const char *dir)
{
    struct backup_tree tree = {0};
    bool found =
        access(dir, F_OK) == 0 &&
        (backup_tree_read(&tree, dir, false, &(struct err){0}) != 0 || tree.n > 0);

    backup_tree_close(&tree);
    return found;
}

static enum container_state classify_empty(struct installation *in, struct err *why)
{
    const char *manual = find_manual_data(in);

    if (manual != NULL) {
        err_set(why, ERR_EXISTS,
                "%s has the data of a manually configured member. Run it with its former "
                "container files. To move it instead, stop all its members, run kvd init "
                "--from %s in one container, and kvd join in the others",
                manual, installation_quote(in, manual));
        return CONTAINER_UNUSABLE;
    }
    return container_volume_has_backups(in->backup_dir) ? CONTAINER_BACKUPS
                                                        : CONTAINER_EMPTY;
}

static const char *canonical_host(struct installation *in, const char *host)
{
    const char *ip = network_canonical_ip(in, host);

    return ip != NULL ? ip : host;
}

/* A copy that ran as its original would take that member's place during a restart, and
 * could form a second quorum with other copies. */
static bool belongs_elsewhere(struct installation *in,
                              const struct container_address *own)
{
    const struct setup_record *r = &in->here.record;

    return r->address != NULL && (strcasecmp(canonical_host(in, r->address),
                                             canonical_host(in, own->host)) != 0 ||
                                  r->peer_port != own->port + 1);
}

static enum container_state classify_member(struct installation *in,
                                            const struct container *c,
                                            struct container_volume *out)
{
    char mark[MARK_SIZE];

    (void)member_dir_identity(in->data_dir, &out->cluster_id, &(uint64_t){0},
                              &(struct err){0});
    out->has_yielded = installation_has(
        in, in->trust_dir, installation_printf(in, YIELD_FORMAT, out->cluster_id));
    out->predecessor = (uint64_t)in->here.record.predecessor;
    out->is_alone = plan_recovers(in->here.record.goal) && in->here.trust != NULL &&
                    in->here.trust->peers->n_members == 1;
    out->key = installation_old_key(in);
    if (out->key != NULL) {
        name_mark(out->key, mark);
    }
    if (in->here.is_removed ||
        (out->key != NULL && installation_has(in, in->trust_dir, mark))) {
        return CONTAINER_FORMER;
    }
    if (belongs_elsewhere(in, &c->own)) {
        err_set(
            &out->why, ERR_EXISTS,
            "this volume belongs to another container, the member at %s, and kvctl "
            "here still administers that cluster. Attach the right volume. If the "
            "whole cluster has moved, run kvd init --from-survivor where its --dry-run "
            "shows the highest revision, and kvd join in the others; for a test copy, "
            "add --force to both",
            installation_url(in, in->here.record.address, in->here.record.peer_port));
        return CONTAINER_UNUSABLE;
    }
    return CONTAINER_MEMBER;
}

static enum container_state classify(struct installation *in, const struct container *c,
                                     struct container_volume *out)
{
    const struct inspection *here = &in->here;

    if (here->found == FOUND_NOTHING) {
        return classify_empty(in, &out->why);
    }
    if (here->found == FOUND_INTERRUPTED && here->record.goal == GOAL_JOIN) {
        return CONTAINER_JOINING;
    }
    if (here->found == FOUND_INTERRUPTED || here->found == FOUND_COMMITTED) {
        err_set(&out->why, ERR_EXISTS,
                "kvd %s%s was interrupted here. Repeat that command",
                record_command(here->record.goal),
                here->has_record ? here->record.source : "");
        out->is_auto_init =
            here->found == FOUND_INTERRUPTED && here->record.automatic != 0;
        return CONTAINER_INTERRUPTED;
    }
    if (here->found == FOUND_MEMBER_FOREIGN_CONFIG ||
        member_config_state(in) == MEMBER_CONFIG_OURS) {
        return classify_member(in, c, out);
    }
    err_set(
        &out->why, ERR_EXISTS,
        "%s has files, but no complete member. Run kvd join here or, if the quorum is "
        "lost, kvd init --from-survivor",
        in->root);
    return CONTAINER_UNUSABLE;
}

void container_volume_open(struct container_volume *out, const struct container *c)
{
    struct installation in = {.goal = GOAL_JOIN,
                              .source = "",
                              .invitation = "",
                              .lock = -1,
                              .data_lock = -1,
                              .arena.max = 256 * MIB};

    *out = (struct container_volume){0};
    installation_use_dir(&in, c->dir);
    in.backup_dir = c->backup_dir;
    out->state =
        inspect_machine(&in, &out->why) == 0 ? classify(&in, c, out) : CONTAINER_UNUSABLE;
    installation_close(&in);
}

void container_volume_close(struct container_volume *volume)
{
    cert_free(volume->key);
    volume->key = NULL;
}

int container_volume_retire(const struct container *c, const struct cert *key,
                            struct err *err)
{
    char mark[MARK_SIZE];

    name_mark(key, mark);
    return put_mark(c, mark, err);
}

int container_volume_set_yielded(const struct container *c, uint64_t cluster_id,
                                 bool has_yielded, struct err *err)
{
    char *name = mem_printf(YIELD_FORMAT, cluster_id);
    char *path = container_volume_yield_file(c, cluster_id);
    int rc = 0;

    if (has_yielded) {
        rc = put_mark(c, name, err);
    } else if (unlink(path) != 0) {
        rc = err_set(err, ERR_IO, "cannot delete %s: %s", path, strerror(errno));
    }
    free(path);
    free(name);
    return rc;
}
