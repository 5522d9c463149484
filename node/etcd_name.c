#include "node/etcd_name.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/disk_posix.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/config/config_tls.h"
#include "node/config/config_trust.h"
#include "node/config/settings.h"
#include "node/config/version.h"
#include "node/datadir/atomic_file.h"
#include "node/datadir/current.h"
#include "node/datadir/identity.h"
#include "node/offline/etcd_layout.h"

#define MARK "FORCED"

void etcd_name_init(struct etcd_name *name, const char *program)
{
    *name = (struct etcd_name){.used = program != NULL &&
                                       strcmp(basename(program), "etcd") == 0};
}

bool etcd_name_print_version(const struct etcd_name *name, int argc, char **argv)
{
    struct settings settings = {0};
    struct version_api api;
    struct err ignored; /* the version is printed despite other faults */

    if (!name->used || argc != 2 ||
        (strcmp(argv[1], "--version") != 0 && strcmp(argv[1], "-version") != 0)) {
        return false;
    }
    settings_gather(&settings, argc, argv, environ, &ignored);
    api = version_api_of(settings.items[options_find("etcd-api-version")].text);
    settings_close(&settings);
    printf("etcd Version: %s\nkvd Version: %s\n", api.server, KVD_VERSION);
    return true;
}

/* A member that is about to join, or was just restored, has no old cluster to leave. */
static bool is_new_member(const struct config *config)
{
    struct identity id;
    struct current current;
    struct err ignored;
    int rc = identity_load(&id, disk_posix(), config->data_dir, &ignored);

    if (rc != ERR_NOT_FOUND && (rc != 0 || id.complete)) {
        return false;
    }
    return config->rejoin || !config->cluster_new ||
           (current_load(&current, disk_posix(), config->data_dir, &ignored) == 0 &&
            current.seed_index > 0);
}

/* Under the name kvd, a directory from etcd or etcdutl must not be taken for empty. */
static int check_not_nested(const char *dir, struct err *err)
{
    return etcd_layout_has(dir, "member/IDENTITY") && !etcd_layout_has(dir, "IDENTITY")
               ? err_set(err, ERR_INVALID,
                         "%s was created by kvd's etcd or etcdutl command; start the "
                         "member as etcd, or use --data-dir %s/member",
                         dir, dir)
               : 0;
}

static void forget_self_signed(struct config_tls *tls)
{
    if (tls->self_signed) {
        free(tls->cert_file);
        free(tls->key_file);
        tls->cert_file = NULL;
        tls->key_file = NULL;
    }
}

/* The paths of self-signed certificates were derived from kvd's default. */
static void use_default_dir(struct config *config)
{
    free(config->data_dir);
    config->data_dir = etcd_layout_default(config->name);
    forget_self_signed(&config->client_tls);
    forget_self_signed(&config->peer_tls);
    if (config->settings->items[options_find("trust-dir")].text == NULL) {
        free(config->trust_dir);
        config->trust_dir = NULL;
        config_trust_derive(config);
    }
    config_tls_derive(config);
}

int etcd_name_configure(struct etcd_name *name, struct config *config, struct err *err)
{
    const char *given;
    char *dir;
    int rc;

    if (!name->used) {
        return check_not_nested(config->data_dir, err);
    }
    given = config->settings->items[options_find("data-dir")].text;
    if (given == NULL || *given == '\0') {
        use_default_dir(config);
    }
    rc = etcd_layout_find(&dir, config->data_dir, config->name, err);
    if (rc != 0) {
        return rc;
    }
    free(config->data_dir);
    config->data_dir = dir;
    if (config->force_new_cluster &&
        (etcd_layout_has(dir, MARK) || is_new_member(config))) {
        config->force_new_cluster = false;
        name->force_ignored = true;
    }
    return 0;
}

static int remove_mark(const char *dir, struct err *err)
{
    struct disk *disk = disk_posix();
    char *path = mem_printf("%s/" MARK, dir);
    int rc = disk->ops->unlink(disk, path);

    if (rc == 0) {
        rc = disk->ops->sync_dir(disk, dir);
    }
    rc = rc < 0 && rc != -ENOENT ? atomic_file_error(err, rc, "remove", path) : 0;
    free(path);
    return rc;
}

int etcd_name_opened(const struct etcd_name *name, const struct config *config,
                     struct err *err)
{
    bool marked;

    if (!name->used) {
        return 0;
    }
    marked = etcd_layout_has(config->data_dir, MARK);
    if (!name->force_ignored) {
        return marked ? remove_mark(config->data_dir, err) : 0;
    }
    log_warn("cluster-force-ignored",
             "ignoring --force-new-cluster: it was already used, or this member is new "
             "or restored; remove the option. To force another cluster, first start once "
             "without it",
             LOG_TEXT("data_dir", config->data_dir));
    return marked ? 0 : etcd_name_forced(config, err);
}

int etcd_name_forced(const struct config *config, struct err *err)
{
    return atomic_file_replace(disk_posix(), config->data_dir, MARK,
                               "While this file exists, etcd --force-new-cluster has no "
                               "effect on this member.\n",
                               err);
}
