/* A deployment default fills a gap in the operator's configuration. Two results of that
 * are unsafe, and kvd refuses to start with them. */
#include "node/config/config_deployment.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "node/config/settings.h"

static const struct setting *setting_of(const struct config *config, const char *flag)
{
    return &config->settings->items[options_find(flag)];
}

bool config_deployment_sets(const struct config *config, const char *flag)
{
    /* A restore fills its configuration directly, without settings. */
    return config->settings != NULL &&
           setting_of(config, flag)->source == SETTING_DEPLOYMENT;
}

static bool is_listed(const struct config *config, const struct config_url *url)
{
    for (size_t i = 0; i < config->n_peers; i++) {
        for (size_t k = 0; k < config->peers[i].urls.n; k++) {
            if (strcmp(config->peers[i].urls.items[k].address, url->address) == 0) {
                return true;
            }
        }
    }
    return false;
}

bool config_deployment_is_extra_member(const struct config *config)
{
    for (size_t i = 0; i < config->advertise_peer.n; i++) {
        if (is_listed(config, &config->advertise_peer.items[i])) {
            return false;
        }
    }
    return config->rejoin && config->advertise_peer_given;
}

static int check_listener(const struct config *config, struct err *err)
{
    if (!config_deployment_sets(config, "listen-client-urls") ||
        config->client_tls.cert_file == NULL) {
        return 0;
    }
    for (size_t i = 0; i < config->listen_client.n; i++) {
        const struct config_url *url = &config->listen_client.items[i];

        if (!url->tls) {
            return err_set(err, ERR_INVALID,
                           "%s=%s is unencrypted, but a certificate is configured; set "
                           "listen-client-urls explicitly",
                           setting_of(config, "listen-client-urls")->where, url->text);
        }
    }
    return 0;
}

static bool stat_identity(const char *data_dir, struct stat *out)
{
    char *path = mem_printf("%s/IDENTITY", data_dir);
    bool found = stat(path, out) == 0;

    free(path);
    return found;
}

/* The image of kvd 0.2.0 set KVD_DATA_DIR, which took precedence over ETCD_DATA_DIR and
 * the file. The data of such a container is in the default directory, whatever they say.
 * Starting elsewhere would serve an empty or outdated store. */
static int check_data_dir(const struct config *config, struct err *err)
{
    const struct setting *setting = setting_of(config, "data-dir");
    struct stat existing, configured;

    if (setting->displaced == NULL || setting->source == SETTING_FLAG ||
        setting->source == SETTING_KVD_VARIABLE ||
        !stat_identity(setting->displaced, &existing)) {
        return 0;
    }
    if (stat_identity(config->data_dir, &configured) &&
        configured.st_dev == existing.st_dev && configured.st_ino == existing.st_ino) {
        return 0;
    }
    return err_set(err, ERR_INVALID,
                   "%s=%s, but %s holds a member's data; change that setting, move the "
                   "data, or choose one directory with KVD_DATA_DIR",
                   setting->where, config->data_dir, setting->displaced);
}

int config_deployment_check(const struct config *config, struct err *err)
{
    int rc = check_listener(config, err);

    return rc != 0 ? rc : check_data_dir(config, err);
}
