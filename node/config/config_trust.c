#include "node/config/config_trust.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "base/mem.h"

#define SUFFIX "-trust"

/* An unreadable directory counts too, so that the member fails closed. */
static bool has_trust_file(const char *dir)
{
    char *path = mem_printf("%s/" TRUST_FILE, dir);
    struct stat st;
    bool found = stat(path, &st) == 0 ? S_ISREG(st.st_mode)
                                      : errno == EACCES && stat(dir, &st) == 0;

    free(path);
    return found;
}

/* The packaged unit has StateDirectory=kvd kvd-trust. */
static char *find_state_directory(void)
{
    const char *list = getenv("STATE_DIRECTORY");

    for (const char *at = list; at != NULL && (at = strchr(at, ':')) != NULL;) {
        size_t len = strcspn(++at, ":");

        if (len > strlen(SUFFIX) &&
            strncmp(at + len - strlen(SUFFIX), SUFFIX, strlen(SUFFIX)) == 0) {
            return mem_printf("%.*s", (int)len, at);
        }
    }
    return NULL;
}

/* A directory in use takes precedence, so that a member finds the same keys whether
 * systemd or an operator starts it. */
static char *find_default(const char *data_dir)
{
    size_t len = strlen(data_dir);
    char *inside = mem_printf("%s/trust", data_dir);
    char *other;

    if (has_trust_file(inside)) {
        return inside;
    }
    while (len > 1 && data_dir[len - 1] == '/') {
        len--;
    }
    other = mem_printf("%.*s" SUFFIX, (int)len, data_dir);
    if (!has_trust_file(other)) {
        free(other);
        other = find_state_directory();
    }
    if (other == NULL) {
        return inside;
    }
    free(inside);
    return other;
}

struct config_tls config_trust_tls(const char *trust_dir, const struct config_tls *given)
{
    return (struct config_tls){
        .cert_file = mem_printf("%s/" TRUST_MEMBER_CERT, trust_dir),
        .key_file = mem_printf("%s/" TRUST_MEMBER_KEY, trust_dir),
        .trusted_ca_file = mem_printf("%s/" TRUST_CA_CERT, trust_dir),
        .allowed_cn = given->allowed_cn,
        .allowed_hostname = given->allowed_hostname,
        .client_cert_auth = true,
        .managed = true,
        .ignores_crl = given->crl_file != NULL || given->ignores_crl,
    };
}

static void manage(struct config_tls *tls, const char *trust_dir)
{
    struct config_tls given = *tls;

    *tls = config_trust_tls(trust_dir, &given);
    free(given.cert_file);
    free(given.key_file);
    free(given.trusted_ca_file);
    free(given.crl_file);
}

void config_trust_derive(struct config *config)
{
    if (config->trust_dir == NULL) {
        config->trust_dir = find_default(config->data_dir);
    }
    if (has_trust_file(config->trust_dir)) {
        manage(&config->client_tls, config->trust_dir);
        manage(&config->peer_tls, config->trust_dir);
    }
}

void config_trust_warn(const struct config *config)
{
    if (config->client_tls.ignores_crl || config->peer_tls.ignores_crl) {
        log_warn(
            "setting", "option has no effect",
            LOG_TEXT("option", config->client_tls.ignores_crl ? "client-crl-file"
                                                              : "peer-crl-file"),
            LOG_TEXT("why", "a managed cluster revokes keys with kvctl cert revoke"));
    }
}
