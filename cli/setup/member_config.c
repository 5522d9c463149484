#include "cli/setup/member_config.h"

#include <ctype.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/shared_options.h"
#include "base/check.h"
#include "base/hex.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "cli/files/folder_swap.h"
#include "cli/lib/endpoint.h"
#include "cli/setup/config_text.h"
#include "cli/setup/service.h"
#include "node/pki/trust_dir.h"

#define FILE_BYTES_MAX (1 * MIB)
#define BLOCKER        "interrupted-setup"

/* SHA-256 of deploy/system/kvd.yaml in each version. Add a line when that file changes.
 */
static const char *const shipped[] = {
    "0683636348bcdfe207751f8ac77495210e56e6b63ca460b5c6dff1a2eac272a7", /* 0.2.0 */
    "76397928f2ca3cc3e209797b09bb9636f70de9b98fec342a397fb60191de12bc", /* 0.3.0, 0.4.0 */
    "c6309f94861b5bd86707f8368a5977a9f245a2f17ec61367cce4b90c15c50d90",
    "8ae37074cf710ecf64885b0acdedc2e444698e66e6b43b58db21d831a7584eda",
};

static bool is_shipped(struct slice text)
{
    uint8_t hash[KEY_ID_SIZE];
    char hex[2 * KEY_ID_SIZE + 1];

    cert_hash(text, hash);
    hex_encode(hash, sizeof(hash), hex);
    for (size_t i = 0; i < ARRAY_LEN(shipped); i++) {
        if (strcmp(hex, shipped[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Quotes a value unless it is certain to be a plain YAML scalar. */
static const char *scalar(struct installation *in, const char *value)
{
    size_t len = strlen(value);
    bool plain = len > 0 && (isalnum((unsigned char)value[0]) || value[0] == '/') &&
                 value[len - 1] != ':' && strcasecmp(value, "null") != 0;
    json_t *json;
    char *quoted;

    for (size_t i = 0; plain && i < len; i++) {
        plain = isalnum((unsigned char)value[i]) || strchr("./:=_-", value[i]) != NULL;
    }
    if (plain) {
        return value;
    }
    json = json_string(value);
    quoted = json_dumps(json, JSON_ENCODE_ANY);
    value = arena_text(&in->arena, quoted != NULL ? quoted : "\"\"");
    free(quoted);
    json_decref(json);
    return value;
}

/* Other options, such as backup-sync, would let a server run commands on this machine. */
static bool is_shared(const Kvd__V1__Setting *setting)
{
    for (size_t i = 0; i < ARRAY_LEN(shared_options); i++) {
        if (strcmp(setting->name, shared_options[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* NULL if the file cannot be read. */
static const char *read_text(struct installation *in, const char *path)
{
    struct buf text = BUF_INIT(FILE_BYTES_MAX);
    const char *copy = NULL;

    if (small_file_read(path, &text, NULL) == 0 && buf_append(&text, "", 1) == 0) {
        copy = arena_text(&in->arena, (const char *)buf_slice(&text).ptr);
    }
    buf_close(&text);
    return copy;
}

enum member_config_state member_config_state(struct installation *in)
{
    const char *line =
        installation_printf(in, "\ntrust-dir: %s\n", scalar(in, in->trust_dir));
    const char *text;

    if (access(in->config_file, F_OK) != 0 && errno == ENOENT) {
        return MEMBER_CONFIG_REPLACEABLE;
    }
    text = read_text(in, in->config_file);
    if (text != NULL && is_shipped(slice_str(text))) {
        return MEMBER_CONFIG_REPLACEABLE;
    }
    if (text == NULL || strstr(text, line) == NULL) {
        return MEMBER_CONFIG_OTHER;
    }
    return config_text_find(text, BLOCKER).len > 0 ? MEMBER_CONFIG_BLOCKED
                                                   : MEMBER_CONFIG_OURS;
}

/* ---- a former member's file ---- */

int member_config_find_data(struct installation *in, struct err *err)
{
    const char *text = read_text(in, in->config_file);
    const char *dir = text ? config_text_value(text, "data-dir", &in->arena) : "";

    if (dir[0] != '/') {
        return err_set(err, ERR_INVALID,
                       "%s needs a line with data-dir and an absolute path; nothing was "
                       "changed",
                       in->config_file);
    }
    in->data_dir = dir;
    return 0;
}

/* NULL if kvd init and kvd join have not configured a member here. */
static const char *read_former(struct installation *in)
{
    enum member_config_state state = member_config_state(in);

    if (state == MEMBER_CONFIG_BLOCKED) {
        return read_text(in, installation_printf(in, "%s/" FORMER_CONFIG, in->trust_dir));
    }
    return state == MEMBER_CONFIG_OURS ? read_text(in, in->config_file) : NULL;
}

/* The first https URL of an option. */
static bool recall_url(struct installation *in, const char *text, const char *option,
                       const char **host, int64_t *port)
{
    struct slice entry = config_text_find(text, option);
    const char *url = entry.len > 0 ? memmem(entry.ptr, entry.len, "https://", 8) : NULL;
    struct endpoint parsed;
    size_t len = url != NULL ? strcspn(url, " ,\"'\r\n") : 0;

    if (len == 0) {
        return false;
    }
    len -= url[len - 1] == ']';
    if (endpoint_parse(installation_printf(in, "%.*s", (int)len, url), &parsed, NULL) !=
        0) {
        return false;
    }
    *host = arena_text(&in->arena, parsed.host);
    *port = strtol(parsed.port, NULL, 10);
    return cert_host_valid(*host);
}

void member_config_recall(struct installation *in)
{
    const char *text = read_former(in);
    struct setup_options *o = &in->options;
    const char *address, *listen, *name;
    int64_t peer_port, client_port;

    if (text == NULL) {
        return;
    }
    name = config_text_value(text, "name", &in->arena);
    if (o->name == NULL && member_name_valid(name)) {
        o->name = name;
    }
    if (!recall_url(in, text, "initial-advertise-peer-urls", &address, &peer_port) ||
        !recall_url(in, text, "listen-client-urls", &listen, &client_port)) {
        return;
    }
    if (o->address == NULL) {
        o->address = address;
    }
    if (o->listen == NULL && strcmp(o->address, address) == 0) {
        o->listen = listen;
    }
    if (o->client_port == 0) {
        o->client_port = client_port;
    }
    if (o->peer_port == 0 && o->client_port == client_port) {
        o->peer_port = peer_port;
    }
}

int member_config_save(struct installation *in, const char *dir, struct err *err)
{
    const char *text = read_former(in);

    return text != NULL ? trust_dir_put(dir, FORMER_CONFIG, slice_str(text), err) : 0;
}

/* A missing file would not do: a package upgrade would install the default one. */
int member_config_block(struct installation *in, struct err *err)
{
    const char *text = installation_printf(
        in,
        "# The first option is invalid on purpose, so that the member cannot "
        "start.\n" BLOCKER ": repeat kvd %s\ndata-dir: %s\ntrust-dir: %s\n",
        in->command, scalar(in, in->data_dir), scalar(in, in->trust_dir));

    return file_replace(in->config_file, text, 0644, err);
}

/* Updates the former member's file from a generated one. A list of URLs stays if it has
 * the generated URL. */
static const char *keep_edits(struct installation *in, const char *former,
                              const char *generated,
                              const struct member_config_cluster *cluster)
{
    static const char *const identity[] = {"name", "rejoin", "initial-cluster",
                                           "initial-cluster-token"};
    static const char *const urls[] = {"listen-client-urls", "advertise-client-urls",
                                       "listen-peer-urls", "initial-advertise-peer-urls"};
    struct arena *arena = &in->arena;

    for (size_t i = 0; i < ARRAY_LEN(identity); i++) {
        former = config_text_copy(former, generated, identity[i], arena);
    }
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        struct slice entry = config_text_find(former, urls[i]);
        const char *url = config_text_value(generated, urls[i], arena);
        const char *at =
            entry.len ? memmem(entry.ptr, entry.len, url, strlen(url)) : NULL;

        if (at == NULL || isdigit((unsigned char)at[strlen(url)])) {
            former = config_text_copy(former, generated, urls[i], arena);
        }
    }
    for (size_t i = 0; i < cluster->n_settings; i++) {
        if (is_shared(cluster->settings[i])) {
            former =
                config_text_copy(former, generated, cluster->settings[i]->name, arena);
        }
    }
    return former;
}

/* ---- the text ---- */

static void write_url(struct installation *in, FILE *out, const char *option,
                      const char *host, int64_t port)
{
    fprintf(out, "%s: %s\n", option, scalar(in, installation_url(in, host, port)));
}

static void write_path(struct installation *in, FILE *out, const char *option,
                       const char *dir, const char *name)
{
    fprintf(out, "%s: %s\n", option,
            scalar(in, installation_printf(in, "%s/%s", dir, name)));
}

static void write_member(struct installation *in, FILE *out)
{
    const struct setup_record *r = &in->record;

    fprintf(out,
            "# Written by kvd %s. You can edit this file; see man kvd.yaml for all "
            "options.\n\n"
            "name: %s\ndata-dir: %s\n",
            in->command, scalar(in, r->name), scalar(in, in->data_dir));
    write_url(in, out, "listen-client-urls", r->listen, r->client_port);
    write_url(in, out, "advertise-client-urls", r->address, r->client_port);
    write_url(in, out, "listen-peer-urls", r->listen, r->peer_port);
    write_url(in, out, "initial-advertise-peer-urls", r->address, r->peer_port);
}

static void write_setting(struct installation *in, FILE *out,
                          const Kvd__V1__Setting *setting)
{
    if (is_shared(setting)) {
        fprintf(out, "%s: %s\n", setting->name, scalar(in, setting->value));
        return;
    }
    fprintf(stderr, "warning: the cluster's option %s was not copied\n",
            scalar(in, setting->name));
}

static void write_cluster(struct installation *in, FILE *out,
                          const struct member_config_cluster *cluster)
{
    fputs("\n# With an empty data-dir, rejoin the cluster and never create one.\n"
          "rejoin: true\n\n"
          "# The members at the time of setup. kvd records later changes in trust-dir.\n"
          "initial-cluster:\n",
          out);
    for (size_t i = 0; i < cluster->n_members; i++) {
        fprintf(out, "  - %s\n", scalar(in, cluster->members[i]));
    }
    if (cluster->n_settings > 0) {
        fputs("\n# Copied from the cluster. Keep these equal on all members.\n", out);
    }
    for (size_t i = 0; i < cluster->n_settings; i++) {
        write_setting(in, out, cluster->settings[i]);
    }
}

static void write_tls(struct installation *in, FILE *out)
{
    static const char *const sides[] = {"client", "peer"};

    fprintf(out,
            "\n# Mutual TLS. kvd renews the certificates in trust-dir automatically.\n"
            "trust-dir: %s\n",
            scalar(in, in->trust_dir));
    for (size_t i = 0; i < ARRAY_LEN(sides); i++) {
        fprintf(out, "%s-transport-security:\n", sides[i]);
        write_path(in, out, "  cert-file", in->trust_dir, TRUST_MEMBER_CERT);
        write_path(in, out, "  key-file", in->trust_dir, TRUST_MEMBER_KEY);
        write_path(in, out, "  trusted-ca-file", in->trust_dir, TRUST_CA_CERT);
        fputs("  client-cert-auth: true\n", out);
    }
}

static void write_operation(struct installation *in, FILE *out)
{
    const char *host = in->record.listen;

    fprintf(out,
            "\n# Daily backups and the Raft log archive. Set backup-sync to copy them "
            "off this machine.\n"
            "backup-dir: %s\n\n"
            "# Delete the oldest backups if the member needs their disk space.\n"
            "backup-prune: true\n\n"
            "# Records denied requests and changes to users, roles and members.\n",
            scalar(in, in->backup_dir));
    write_path(in, out, "audit-log", in->log_dir, "audit.log");
    fprintf(out,
            "\n# Serves /metrics, /health and /readyz without authentication.\n"
            "#listen-metrics-urls: http%s\n",
            installation_url(in, host, 2381) + strlen("https"));
}

/* The cluster ID derives from the token, so a new cluster at a former one's address gets
 * another ID. */
static void write_token(FILE *out, const struct cert *key)
{
    char hex[2 * KEY_ID_SIZE + 1];

    hex_encode(cert_key_id(key), KEY_ID_SIZE, hex);
    fprintf(out, "initial-cluster-token: kvd-%.16s\n", hex);
}

static int render(struct installation *in, const struct member_config_cluster *cluster,
                  char **text, struct err *err)
{
    struct cert *key = NULL;
    size_t size;
    FILE *out;

    if (cluster->bootstrap && installation_key(in, &key, err) != 0) {
        cert_free(key);
        return err->code;
    }
    out = open_memstream(text, &size);
    CHECK(out != NULL);
    write_member(in, out);
    write_cluster(in, out, cluster);
    if (key != NULL) {
        write_token(out, key);
    }
    write_tls(in, out);
    write_operation(in, out);
    CHECK(fclose(out) == 0);
    cert_free(key);
    return 0;
}

/* ---- installation ---- */

int member_config_install(struct installation *in,
                          const struct member_config_cluster *cluster, struct err *err)
{
    const char *draft = installation_printf(in, "%s.new", in->config_file);
    const char *check[] = {in->server, "--check-config", "--config-file", draft, NULL};
    const char *bootstrap[] = {in->server, "bootstrap", "--config-file", draft, NULL};
    const char *saved = installation_printf(in, "%s/" FORMER_CONFIG, in->trust_dir);
    const char *former = read_text(in, saved);
    char *generated = NULL;
    const char *text;
    int rc = render(in, cluster, &generated, err);

    if (rc != 0) {
        return rc;
    }
    text = former != NULL ? keep_edits(in, former, generated, cluster) : generated;
    rc = file_replace(draft, text, 0644, err);
    if (rc == 0) {
        rc = service_run_kvd(in, check, err);
        if (rc != 0 && former != NULL) {
            err_prefix(err, rc, "correct %s, and repeat this command", saved);
        }
    }
    if (rc == 0 && cluster->bootstrap &&
        !installation_has(in, in->data_dir, "IDENTITY")) {
        rc = service_run_kvd(in, bootstrap, err);
    }
    (void)unlink(draft);
    if (rc == 0) {
        rc = file_replace(in->config_file, text, 0644, err);
    }
    free(generated);
    return rc;
}
