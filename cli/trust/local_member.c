#include "cli/trust/local_member.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/trust/credentials.h"
#include "cli/trust/endpoint_list.h"
#include "cli/trust/login.h"
#include "node/pki/trust_dir.h"

#define PACKAGED_CONFIG "/etc/kvd/kvd.yaml"
#define URLS_OPTION     "advertise-client-urls:"

static bool is_readable(const char *dir)
{
    char *path = mem_printf("%s/" TRUST_FILE, dir);
    bool readable = access(path, R_OK) == 0;

    free(path);
    return readable;
}

static char *default_dir(void)
{
    char *dir = credentials_beside_contexts("trust");

    if (dir != NULL && is_readable(dir)) {
        return dir;
    }
    free(dir);
    return mem_strdup(PACKAGED_TRUST_DIR);
}

/* Reads the line that kvd init and kvd join write. */
static void add_advertised(const char *config_file, char list[TOKEN_ENDPOINTS_MAX])
{
    struct buf text = BUF_INIT(LIMIT_TLS_FILE);
    char *line;
    char *rest;

    if (buf_append(&text, "\n", 1) == 0 &&
        small_file_read(config_file, &text, NULL) == 0 && buf_append(&text, "", 1) == 0 &&
        (line = strstr((char *)buf_slice(&text).ptr, "\n" URLS_OPTION)) != NULL) {
        rest = line + 1;
        line = strsep(&rest, "\r\n#");
        while ((rest = strsep(&line, " \t,'\"")) != NULL) {
            endpoint_list_add_url(list, rest);
        }
    }
    buf_close(&text);
}

int local_member_load(const char *trust_dir, struct token *trust, struct cert **key,
                      struct err *err)
{
    char *dir = trust_dir != NULL ? mem_strdup(trust_dir) : default_dir();
    char *config_file = mem_printf("%s/../kvd.yaml", dir);
    char *ca_file = mem_printf("%s/" TRUST_CA_CERT, dir);
    char *key_file = mem_printf("%s/" TRUST_MEMBER_KEY, dir);
    int rc;

    *trust = (struct token){0};
    if (is_readable(dir)) {
        rc = credentials_read_cas(ca_file, trust, err);
    } else {
        rc =
            err_set(err, ERR_INVALID,
                    "no token was given, and the trust directory %s cannot be read (%s); "
                    "pass a token from kvctl invite --user, or run this command as root "
                    "on a member",
                    dir, strerror(errno));
    }
    if (rc == 0) {
        add_advertised(strcmp(dir, PACKAGED_TRUST_DIR) == 0 ? PACKAGED_CONFIG
                                                            : config_file,
                       trust->endpoints);
        rc = login_read_key(NULL, key_file, key, err);
    }
    free(key_file);
    free(ca_file);
    free(config_file);
    free(dir);
    return rc;
}
