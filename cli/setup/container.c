#include "cli/setup/container.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/comma_list.h"
#include "base/mem.h"
#include "cli/files/file_replace.h"
#include "cli/input.h"
#include "cli/lib/endpoint.h"
#include "cli/setup/record.h"
#include "node/pki/cert.h"

#define DEFAULT_DIR     "/var/lib/kvd/member"
#define BOM             "\xef\xbb\xbf"
#define METRICS         "KVD_LISTEN_METRICS_URLS"
#define CLIENT_PORT_MAX 65532 /* the next are for peers, the status and the beacon */

/* ---- the settings ---- */

/* NULL if the variable is unset or empty. */
static const char *setting(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

bool container_is_configured(void)
{
    return setting("KVD_JOIN_ADDRESSES") != NULL ||
           setting("KVD_JOIN_ADDRESSES_FILE") != NULL;
}

const char *container_dir(void)
{
    return setting("KVD_JOIN_DIR") != NULL ? setting("KVD_JOIN_DIR") : DEFAULT_DIR;
}

char *container_host_port(const char *host, int64_t port)
{
    return mem_printf(strchr(host, ':') != NULL ? "[%s]:%d" : "%s:%d", host, (int)port);
}

static const char *keep(struct container *c, char *text)
{
    const char *copy = arena_text(&c->arena, text);

    free(text);
    return copy;
}

/* The content of the file that NAME_FILE names, or else the variable NAME, or "". */
static int read_changeable(struct container *c, const char *name, const char **out,
                           struct err *err)
{
    const char *path = setting(keep(c, mem_printf("%s_FILE", name)));
    struct slice text;

    *out = setting(name) != NULL ? setting(name) : "";
    if (path == NULL) {
        return 0;
    }
    if (input_read_file(path, 64 * KIB, &c->arena, &text, err) != 0) {
        return err_prefix(err, ERR_INVALID, "%s_FILE", name);
    }
    *out = text.len > 0
               ? keep(c, mem_printf("%.*s", (int)text.len, (const char *)text.ptr))
               : "";
    *out += strncmp(*out, BOM, strlen(BOM)) == 0 ? strlen(BOM) : 0;
    return 0;
}

static int read_auto_init(struct container *c, struct err *err)
{
    const char *value;

    if (read_changeable(c, "KVD_AUTO_INIT", &value, err) != 0) {
        return ERR_INVALID;
    }
    value = comma_list_add("", value, &c->arena); /* without white space */
    c->auto_init = strcasecmp(value, "true") == 0;
    return c->auto_init || value[0] == '\0' || strcasecmp(value, "false") == 0
               ? 0
               : err_set(err, ERR_INVALID, "KVD_AUTO_INIT must be true or false, not %s",
                         value);
}

static bool is_ip(const char *host)
{
    struct in6_addr unused;

    return inet_pton(AF_INET, host, &unused) == 1 ||
           inet_pton(AF_INET6, host, &unused) == 1;
}

static int parse_address(struct container *c, const char *variable, const char *text,
                         struct container_address *out, struct err *err)
{
    struct endpoint parsed;
    bool is_valid = endpoint_parse(text, &parsed, NULL) == 0 &&
                    parsed.scheme == ENDPOINT_BARE && parsed.host[0] != '\0';
    int64_t port = is_valid ? strtol(parsed.port, NULL, 10) : 0;

    if (is_valid && parsed.host[strlen(parsed.host) - 1] == '.') {
        parsed.host[strlen(parsed.host) - 1] = '\0';
    }
    if (port < 1 || port > CLIENT_PORT_MAX || !cert_host_valid(parsed.host)) {
        return err_set(
            err, ERR_INVALID,
            "%s: %s is not a host name or an IP address, optionally with :PORT", variable,
            text);
    }
    *out = (struct container_address){.text =
                                          keep(c, container_host_port(parsed.host, port)),
                                      .host = arena_text(&c->arena, parsed.host),
                                      .port = port,
                                      .status_port = port + 2};
    return 0;
}

static const char *first_label(struct container *c, const char *host)
{
    return keep(c, mem_printf("%.*s", (int)strcspn(host, "."), host));
}

static int read_addresses(struct container *c, const char *host_name, struct err *err)
{
    const char *rest;
    const char *given = setting("KVD_JOIN_ADDRESS");
    struct container_address wanted = {0};
    size_t n_own = 0;

    if (read_changeable(c, "KVD_JOIN_ADDRESSES", &rest, err) != 0) {
        return ERR_INVALID;
    }
    if (given != NULL && parse_address(c, "KVD_JOIN_ADDRESS", given, &wanted, err) != 0) {
        return ERR_INVALID;
    }
    for (const char *item; (item = comma_list_next(&rest, &c->arena)) != NULL;) {
        struct container_address one = {0};

        if (parse_address(c, "KVD_JOIN_ADDRESSES", item, &one, err) != 0) {
            return ERR_INVALID;
        }
        if (comma_list_has(c->list, one.text) || c->n_others + n_own == LIMIT_MEMBERS) {
            return err_set(err, ERR_INVALID,
                           "KVD_JOIN_ADDRESSES must list at most %d different addresses",
                           LIMIT_MEMBERS);
        }
        c->list = comma_list_add(c->list, one.text, &c->arena);
        if (wanted.text != NULL ? strcmp(one.text, wanted.text) == 0
                                : strcmp(first_label(c, one.host), host_name) == 0) {
            c->own = one;
            c->n_before = c->n_others;
            n_own++;
        } else {
            c->others[c->n_others++] = one;
        }
    }
    return n_own == 1
               ? 0
               : err_set(err, ERR_INVALID,
                         "KVD_JOIN_ADDRESSES must have exactly one entry for this "
                         "container, %s; correct the list, or set KVD_JOIN_ADDRESS "
                         "to that entry",
                         given != NULL ? given : host_name);
}

/* All containers have the same option, and so the same port. */
static int read_status_url(struct container *c, struct err *err)
{
    const char *rest = setting(METRICS);
    struct endpoint url;

    c->status_host = c->listen;
    if (rest == NULL) {
        return 0;
    }
    while (endpoint_next(&rest, &url, NULL) == 1) {
        if (url.scheme == ENDPOINT_HTTP && is_ip(url.host)) {
            c->status_host = arena_text(&c->arena, url.host);
            c->own.status_port = strtol(url.port, NULL, 10);
            for (size_t i = 0; i < c->n_others; i++) {
                c->others[i].status_port = c->own.status_port;
            }
            return 0;
        }
    }
    return err_set(err, ERR_INVALID,
                   METRICS " needs an http:// URL with an IP address, which the other "
                           "containers can reach; correct or unset it");
}

/* These would override what identifies the member in its kvd.yaml. It answers the other
 * containers only at an advertised address. */
static int check_variables(struct err *err)
{
    static const char *const prefixes[] = {"KVD_", "ETCD_"};
    static const char *const options[] = {"CONFIG_FILE",
                                          "DATA_DIR",
                                          "TRUST_DIR",
                                          "INITIAL_CLUSTER",
                                          "FORCE_NEW_CLUSTER",
                                          "ADVERTISE_CLIENT_URLS",
                                          "INITIAL_ADVERTISE_PEER_URLS"};
    char name[64];

    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        for (size_t k = 0; k < ARRAY_LEN(prefixes); k++) {
            snprintf(name, sizeof(name), "%s%s", prefixes[k], options[i]);
            if (setting(name) != NULL) {
                return err_set(err, ERR_INVALID,
                               "%s cannot be used with kvd supervise; unset it", name);
            }
        }
    }
    if (!container_is_configured() || setting("KVD_JOIN_SECRET_FILE") == NULL) {
        return err_set(err, ERR_INVALID,
                       "set KVD_JOIN_ADDRESSES and KVD_JOIN_SECRET_FILE; see kvd "
                       "supervise --help");
    }
    return 0;
}

static int read_settings(struct container *c, struct err *err)
{
    char host_name[256] = "";

    *c = (struct container){.list = "", .locks = -1, .arena.max = 16 * MIB};
    (void)gethostname(host_name, sizeof(host_name) - 1);
    host_name[strcspn(host_name, ".")] = '\0';
    if (check_variables(err) != 0 || read_addresses(c, host_name, err) != 0 ||
        read_auto_init(c, err) != 0) {
        return ERR_INVALID;
    }
    c->listen = is_ip(c->own.host) ? c->own.host : "::";
    c->name = setting("KVD_NAME");
    if (c->name == NULL) {
        c->name = first_label(c, is_ip(c->own.host) ? host_name : c->own.host);
    }
    c->dir = container_dir();
    c->backup_dir = setting("KVD_BACKUP_DIR");
    c->has_default_backup_dir = c->backup_dir == NULL;
    c->secret_file = setting("KVD_JOIN_SECRET_FILE");
    if (!member_name_valid(c->name)) {
        return err_set(err, ERR_INVALID, "%s is not a valid member name; set KVD_NAME",
                       c->name);
    }
    if (c->dir[0] != '/' || (c->backup_dir != NULL && c->backup_dir[0] != '/')) {
        return err_set(err, ERR_INVALID,
                       "KVD_JOIN_DIR and KVD_BACKUP_DIR must be absolute paths");
    }
    return read_status_url(c, err);
}

int container_open(struct container *c, struct err *err)
{
    char *real;

    if (read_settings(c, err) != 0) {
        return ERR_INVALID;
    }
    if ((mkdir(c->dir, 0700) == 0 ? file_sync_parent(c->dir) != 0 : errno != EEXIST) ||
        (real = realpath(c->dir, NULL)) == NULL) {
        return err_set(err, ERR_IO,
                       "cannot create %s: %s; mount a volume that user %u can write to",
                       c->dir, strerror(errno), (unsigned)geteuid());
    }
    c->dir = keep(c, real);
    if (c->backup_dir == NULL) {
        c->backup_dir = keep(c, mem_printf("%s/backups", c->dir));
    }
    c->locks = open(keep(c, mem_printf("%s/supervisor.lock", c->dir)),
                    O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return c->locks >= 0 ? 0
                         : err_set(err, ERR_IO, "cannot open %s/supervisor.lock: %s",
                                   c->dir, strerror(errno));
}

int container_refresh(struct container *c, struct err *err)
{
    struct container fresh;
    int rc = read_settings(&fresh, err);

    if (rc == 0 && strcmp(fresh.own.text, c->own.text) != 0) {
        rc = err_set(err, ERR_INVALID, "this container's address must remain %s",
                     c->own.text);
    }
    if (rc != 0) {
        c->auto_init = false;
        container_close(&fresh);
        return rc;
    }
    fresh.dir = arena_text(&fresh.arena, c->dir);
    fresh.backup_dir = arena_text(&fresh.arena, c->backup_dir);
    fresh.locks = c->locks;
    arena_close(&c->arena);
    *c = fresh;
    return 0;
}

void container_close(struct container *c)
{
    if (c->locks >= 0) {
        close(c->locks);
        c->locks = -1;
    }
    arena_close(&c->arena);
}

/* ---- the locks ---- */

static struct flock range_of(enum container_lock lock, short type)
{
    return (struct flock){
        .l_type = type, .l_whence = SEEK_SET, .l_start = lock, .l_len = 1};
}

bool container_lock(const struct container *c, enum container_lock lock, bool waits)
{
    struct flock range = range_of(lock, lock == LOCK_SETUP ? F_RDLCK : F_WRLCK);

    return fcntl(c->locks, waits ? F_OFD_SETLKW : F_OFD_SETLK, &range) == 0;
}

void container_unlock(const struct container *c, enum container_lock lock)
{
    struct flock range = range_of(lock, F_UNLCK);

    (void)fcntl(c->locks, F_OFD_SETLK, &range);
}

bool container_is_locked(const struct container *c, enum container_lock lock)
{
    struct flock range = range_of(lock, F_WRLCK);

    return fcntl(c->locks, F_OFD_GETLK, &range) == 0 && range.l_type != F_UNLCK;
}

uint64_t container_failures(const struct container *c)
{
    uint64_t n;

    return pread(c->locks, &n, sizeof(n), 0) == sizeof(n) ? n : 0;
}

void container_count_failure(const struct container *c)
{
    uint64_t n = container_failures(c) + 1;

    (void)!pwrite(c->locks, &n, sizeof(n), 0);
}
