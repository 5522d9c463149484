#include "cli/setup/installation.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"
#include "base/utf8.h"
#include "cli/files/links.h"
#include "cli/setup/member_config.h"
#include "cli/setup/owner.h"
#include "cli/setup/replacement.h"
#include "cli/setup/service.h"
#include "node/pki/trust_dir.h"

#define FILE_BYTES_MAX  (64 * KIB)
#define ALPHANUMERIC    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define NAME_CHARACTERS ALPHANUMERIC "._-"

/* ---- strings ---- */

const char *installation_printf(struct installation *in, const char *format, ...)
{
    const char *copy;
    va_list args;
    char *text;

    va_start(args, format);
    CHECK(vasprintf(&text, format, args) >= 0);
    va_end(args);
    copy = arena_text(&in->arena, text);
    free(text);
    return copy;
}

const char *installation_quote(struct installation *in, const char *word)
{
    char *quoted;
    char *end;

    if (word[strspn(word, NAME_CHARACTERS "/")] == '\0') {
        return word;
    }
    quoted = arena_alloc(&in->arena, 4 * strlen(word) + sizeof("''"));
    end = stpcpy(quoted, "'");
    for (const char *c = word; *c != '\0'; c++) {
        end = stpcpy(end, *c == '\'' ? "'\\''" : (char[]){*c, '\0'});
    }
    stpcpy(end, "'");
    return quoted;
}

const char *installation_url(struct installation *in, const char *host, int64_t port)
{
    return installation_printf(
        in, strchr(host, ':') != NULL ? "https://[%s]:%d" : "https://%s:%d", host,
        (int)port);
}

bool member_name_valid(const char *name)
{
    size_t len = strspn(name, NAME_CHARACTERS);

    return isalnum((unsigned char)name[0]) && len <= MEMBER_NAME_MAX && name[len] == '\0';
}

const char *installation_host_name(struct installation *in)
{
    char name[256] = "";

    (void)gethostname(name, sizeof(name) - 1);
    name[strspn(name, ALPHANUMERIC "_-")] = '\0';
    name[MEMBER_NAME_MAX - sizeof("-999")] = '\0'; /* the cluster may append a number */
    return arena_text(&in->arena, member_name_valid(name) ? name : "member");
}

/* ---- directories ---- */

static int sync_parent(const char *path)
{
    char *parent = mem_printf("%s/..", path);
    int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int rc = fd >= 0 ? fsync(fd) : 0; /* a parent may be searchable only */

    if (fd >= 0) {
        close(fd);
    }
    free(parent);
    return rc;
}

static int create_directory(const char *path, mode_t mode, struct err *err)
{
    char *part = mem_strdup(path);
    char *slash = part;
    int rc = 0;

    while (rc == 0 && slash != NULL) {
        slash = strchr(slash + 1, '/');
        if (slash != NULL) {
            *slash = '\0';
        }
        if (access(part, F_OK) != 0 &&
            ((mkdir(part, slash != NULL ? 0755 : mode) != 0 && errno != EEXIST) ||
             sync_parent(part) != 0)) {
            rc = err_set(err, ERR_IO, "cannot create %s: %s", part, strerror(errno));
        }
        if (slash != NULL) {
            *slash = '/';
        }
    }
    free(part);
    return rc;
}

/* The member's user may own the parent, and so have put a link there. */
static int give_directory(const struct installation *in, const char *path,
                          struct err *err)
{
    char *target = link_follow(path, err);
    int rc = 0;

    if (target == NULL) {
        return err->code;
    }
    if (lchown(target, in->uid, in->gid) != 0) {
        rc = err_set(err, ERR_IO, "cannot write to %s: %s", path, strerror(errno));
    }
    free(target);
    return rc;
}

int installation_directory(const struct installation *in, const char *path, mode_t mode,
                           struct err *err)
{
    char *inside = mem_printf("%s/.", path);
    int rc = create_directory(path, mode, err);

    if (rc == 0 && access(inside, W_OK | X_OK) != 0) {
        rc = err_set(err, ERR_IO, "cannot write to %s: %s", path, strerror(errno));
    }
    if (rc == 0 && in->sets_owner && in->owner_depth == 0) {
        rc = give_directory(in, path, err);
    }
    free(inside);
    return rc;
}

int installation_prepare(const struct installation *in, struct err *err)
{
    char *config_dir = mem_strdup(in->config_file);
    int rc = 0;

    *strrchr(config_dir, '/') = '\0';
    if (installation_directory(in, in->data_dir, 0700, err) != 0 ||
        installation_directory(in, in->backup_dir, 0700, err) != 0 ||
        installation_directory(in, in->log_dir, 0750, err) != 0 ||
        create_directory(config_dir, 0755, err) != 0) {
        rc = ERR_IO;
    } else if (access(config_dir, W_OK) != 0) {
        rc = err_set(err, ERR_IO, "cannot write to %s: %s", config_dir, strerror(errno));
    }
    free(config_dir);
    return rc;
}

bool installation_has(struct installation *in, const char *dir, const char *name)
{
    return access(installation_printf(in, "%s/%s", dir, name), F_OK) == 0;
}

/* Root may replace a member that another user runs. If --dir itself is not root's, that
 * user controls every path, also those in kvd.yaml. */
static int follow_owner(struct installation *in, struct err *err)
{
    struct stat dir;

    if (geteuid() != 0 || stat(in->trust_dir, &dir) != 0 || dir.st_uid == 0) {
        return 0;
    }
    in->sets_owner = true;
    in->uid = dir.st_uid;
    in->gid = dir.st_gid;
    return stat(in->root, &dir) == 0 && dir.st_uid == 0 ? 0 : owner_enter(in, err);
}

static int locate_below_dir(struct installation *in, struct err *err)
{
    char *root;

    if (!in->options.from_survivor && create_directory(in->options.dir, 0700, err) != 0) {
        return ERR_IO;
    }
    root = realpath(in->options.dir, NULL);
    if (root == NULL) {
        return err_set(err, ERR_IO, "%s: %s", in->options.dir, strerror(errno));
    }
    in->root = arena_text(&in->arena, root);
    free(root);
    if (!utf8_valid(slice_str(in->root)) || strcmp(in->root, "/") == 0) {
        return err_set(err, ERR_INVALID, "--dir must be a UTF-8 path other than /");
    }
    in->config_file = installation_printf(in, "%s/kvd.yaml", in->root);
    in->data_dir = installation_printf(in, "%s/data", in->root);
    in->trust_dir = installation_printf(in, "%s/trust", in->root);
    in->backup_dir = installation_printf(in, "%s/backups", in->root);
    in->log_dir = in->root;
    return follow_owner(in, err);
}

/* Child processes inherit the lock, so that none outlives it. */
static int take_lock(struct installation *in, struct err *err)
{
    if (installation_directory(in, in->trust_dir, 0700, err) != 0) {
        return ERR_IO;
    }
    in->lock = open(in->trust_dir, O_RDONLY | O_DIRECTORY);
    if (in->lock >= 0 && flock(in->lock, LOCK_EX | LOCK_NB) == 0) {
        return 0;
    }
    if (in->lock >= 0 && errno == EWOULDBLOCK) {
        fprintf(stderr, "waiting for another kvd init or kvd join in %s\n",
                in->trust_dir);
    }
    if (in->lock < 0 || flock(in->lock, LOCK_EX) != 0) {
        return err_set(err, ERR_IO, "cannot lock %s: %s", in->trust_dir, strerror(errno));
    }
    return 0;
}

/* ---- the record ---- */

int installation_save_in(const struct installation *in, const char *dir, struct err *err)
{
    const struct setup_record *r = &in->record;
    json_t *json = json_pack(
        "{ss ss ss ss ss sI sI sI sI sI sb ss ss ss}", "command", r->command,
        "invitation", r->invitation, "name", r->name, "address", r->address, "listen",
        r->listen, "client_port", (json_int_t)r->client_port, "peer_port",
        (json_int_t)r->peer_port, "lifetime_s", (json_int_t)r->lifetime_s, "context",
        (json_int_t)r->context, "expires_ms", (json_int_t)r->expires_ms, "done", r->done,
        "source", r->source, "aside", r->aside, "report", r->report);
    char *text = json_dumps(json, JSON_INDENT(2));
    int rc;

    CHECK(text != NULL);
    rc = trust_dir_put(dir, RECORD_FILE, slice_str(text), err);
    free(text);
    json_decref(json);
    return rc;
}

int installation_save(const struct installation *in, struct err *err)
{
    return installation_save_in(in, in->trust_dir, err);
}

static bool parse_record(struct installation *in, json_t *json)
{
    struct setup_record r = {0};
    const char **texts[] = {&r.command, &r.invitation, &r.name,  &r.address,
                            &r.listen,  &r.source,     &r.aside, &r.report};
    json_int_t client_port, peer_port, lifetime_s, context, expires_ms;
    int done;

    if (json_unpack(json, "{ss ss ss ss ss sI sI sI sI sI sb ss ss ss}", "command",
                    &r.command, "invitation", &r.invitation, "name", &r.name, "address",
                    &r.address, "listen", &r.listen, "client_port", &client_port,
                    "peer_port", &peer_port, "lifetime_s", &lifetime_s, "context",
                    &context, "expires_ms", &expires_ms, "done", &done, "source",
                    &r.source, "aside", &r.aside, "report", &r.report) != 0 ||
        strchr(r.aside, '/') != NULL || !member_name_valid(r.name) ||
        !cert_host_valid(r.address) || !cert_host_valid(r.listen)) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        *texts[i] = arena_text(&in->arena, *texts[i]);
    }
    r.client_port = client_port;
    r.peer_port = peer_port;
    r.lifetime_s = lifetime_s;
    r.context = context;
    r.expires_ms = expires_ms;
    r.done = done != 0;
    in->record = r;
    return true;
}

int installation_read_record(struct installation *in, const char *dir, struct err *err)
{
    const char *path = installation_printf(in, "%s/" RECORD_FILE, dir);
    struct buf text = BUF_INIT(FILE_BYTES_MAX);
    int rc = small_file_read(path, &text, err);

    if (rc == 0) {
        json_t *json =
            json_loadb((const char *)buf_slice(&text).ptr, buf_len(&text), 0, NULL);

        if (!parse_record(in, json)) {
            rc = err_set(err, ERR_CORRUPT, "%s is damaged; nothing was changed", path);
        }
        json_decref(json);
    }
    buf_close(&text);
    return rc;
}

void installation_forget(const struct installation *in)
{
    (void)unlinkat(in->lock, RECORD_FILE, 0);
    (void)unlinkat(in->lock, TRUST_MEMBER_KEY, 0);
}

/* ---- what is already there ---- */

static bool differs(const char *given, const char *recorded)
{
    return given != NULL && strcmp(given, recorded) != 0;
}

/* Returns the recorded form of an option that is now given with another value. */
static const char *find_contradiction(struct installation *in)
{
    const struct setup_options *o = &in->options;
    const struct setup_record *r = &in->record;

    if (differs(o->name, r->name)) {
        return installation_printf(in, "--name %s", r->name);
    }
    if (differs(o->address, r->address)) {
        return installation_printf(in, "--address %s", r->address);
    }
    if (differs(o->listen, r->listen)) {
        return installation_printf(in, "--listen %s", r->listen);
    }
    if ((o->client_port != 0 && o->client_port != r->client_port) ||
        (o->peer_port != 0 && o->peer_port != r->peer_port)) {
        return installation_printf(in, "--client-port %d --peer-port %d",
                                   (int)r->client_port, (int)r->peer_port);
    }
    if (o->lifetime_ms != 0 && o->lifetime_ms / 1000 != r->lifetime_s) {
        return installation_printf(in, "--cert-lifetime %ds", (int)r->lifetime_s);
    }
    return NULL;
}

static int check_repetition(struct installation *in, struct err *err)
{
    const char *option = find_contradiction(in);
    const char *earlier;

    if (option == NULL && strcmp(in->command, in->record.command) == 0 &&
        strcmp(in->source, in->record.source) == 0) {
        return 0;
    }
    earlier =
        installation_printf(in, "kvd %s%s%s%s", in->record.command, in->record.source,
                            option != NULL ? " " : "", option != NULL ? option : "");
    if (in->configured) {
        return err_set(err, ERR_EXISTS,
                       "%s already belongs to member %s, from %s; nothing was changed",
                       in->trust_dir, in->record.name, earlier);
    }
    if (in->record.aside[0] != '\0') {
        return err_set(err, ERR_EXISTS, "an earlier %s was interrupted; repeat it first",
                       earlier);
    }
    return err_set(
        err, ERR_EXISTS,
        "an earlier %s was interrupted; repeat it. To start over instead, "
        "empty %s and %s, and remove the unstarted member at %s if a cluster lists it",
        earlier, in->trust_dir, in->data_dir,
        installation_url(in, in->record.address, in->record.peer_port));
}

/* The data directory is also the home directory of the user kvd, or a mount point. */
static int check_no_data(const struct installation *in, struct err *err)
{
    DIR *dir = opendir(in->data_dir);
    const struct dirent *entry;
    int rc = 0;

    if (dir == NULL) {
        return errno == ENOENT ? 0
                               : err_set(err, ERR_IO, "cannot read %s: %s", in->data_dir,
                                         strerror(errno));
    }
    while (rc == 0 && (entry = readdir(dir)) != NULL) {
        if (entry->d_name[0] != '.' && strcmp(entry->d_name, "lost+found") != 0) {
            rc = err_set(err, ERR_EXISTS,
                         "%s is not empty and may hold a member's data (%s); nothing was "
                         "changed",
                         in->data_dir, entry->d_name);
        }
    }
    closedir(dir);
    return rc;
}

static int check_unused(struct installation *in, enum member_config_state config,
                        struct err *err)
{
    if (!in->resumed && (installation_has(in, in->trust_dir, TRUST_FILE) ||
                         installation_has(in, in->trust_dir, TRUST_CA_KEY))) {
        return err_set(err, ERR_EXISTS,
                       "%s already holds a member's keys; nothing was changed",
                       in->trust_dir);
    }
    /* An interrupted command can have created data only after its trust file. */
    if (!installation_has(in, in->trust_dir, TRUST_FILE) && in->record.aside[0] == '\0' &&
        check_no_data(in, err) != 0) {
        return err->code;
    }
    if (config == MEMBER_CONFIG_OURS) {
        return err_set(err, ERR_EXISTS,
                       "%s belongs to a member whose keys and data are missing; nothing "
                       "was changed. Mount its disk, run kvd join with a token from "
                       "kvctl invite, or restore a backup with kvd init --from",
                       in->config_file);
    }
    if (config == MEMBER_CONFIG_OTHER) {
        return err_set(err, ERR_EXISTS,
                       "%s has been modified and is not overwritten; move it away, and "
                       "repeat the command",
                       in->config_file);
    }
    return 0;
}

/* The same command line can also mean that the recovered cluster was lost in turn. */
static bool repeats_recovery(struct installation *in)
{
    const Kvd__Command__TrustFile *file = installation_trust_file(in);

    return strcmp(in->source, in->record.source) == 0 && file != NULL &&
           installation_has(in, in->data_dir, "IDENTITY") &&
           (file->founding != NULL || (!in->record.done && file->peers->n_members == 1));
}

/* An interrupted command may be impossible to complete, as when its cluster is lost. */
static bool abandons_setup(struct installation *in)
{
    if (in->options.dry_run && replacement_find(in) != NULL) {
        return false; /* staging would discard committed files */
    }
    if (in->source[0] == '\0') {
        return strcmp(in->command, "join") == 0 && in->record.source[0] != '\0';
    }
    return strcmp(in->source, in->record.source) != 0 ||
           !installation_has(in, in->data_dir, "IDENTITY");
}

static bool must_replace(struct installation *in, enum member_config_state config)
{
    if (in->resumed && !in->configured) {
        return abandons_setup(in);
    }
    if (in->source[0] != '\0') {
        return config != MEMBER_CONFIG_OURS || !in->resumed || !repeats_recovery(in);
    }
    if (strcmp(in->command, "join") != 0) {
        return false;
    }
    if (in->resumed) {
        return strcmp(in->invitation, in->record.invitation) != 0;
    }
    return config == MEMBER_CONFIG_OURS || config == MEMBER_CONFIG_BLOCKED ||
           installation_has(in, in->trust_dir, TRUST_FILE);
}

static void begin_record(struct installation *in)
{
    in->record = (struct setup_record){.command = in->command,
                                       .invitation = in->invitation,
                                       .source = in->source,
                                       .aside = "",
                                       .report = ""};
    in->resumed = in->configured = false;
}

static int begin_replacement(struct installation *in, enum member_config_state config,
                             struct err *err)
{
    const char *instead =
        in->options.from_survivor  ? ". To keep it, use kvd --force-new-cluster instead "
                                     "(see kvctl member survivors)"
        : in->options.from != NULL ? ". To keep it, use kvctl snapshot restore instead"
                                   : "";

    if (config == MEMBER_CONFIG_OTHER) {
        return err_set(err, ERR_EXISTS,
                       "%s was not written by kvd init or kvd join; nothing was changed. "
                       "To replace it, move it away and repeat this command%s",
                       in->config_file, instead);
    }
    member_config_recall(in);
    if (in->options.name == NULL && in->resumed) {
        in->options.name = in->record.name;
    }
    begin_record(in);
    in->replaces = true;
    return 0;
}

/* Also completes a replacement that was interrupted after its commit point. */
static int find_progress(struct installation *in, enum member_config_state config,
                         struct err *err)
{
    const char *staged = config == MEMBER_CONFIG_BLOCKED ? replacement_find(in) : NULL;
    const char *dir = in->trust_dir;

    begin_record(in);
    if (staged != NULL && in->options.dry_run) {
        dir = installation_has(in, staged, RECORD_FILE) ? staged : dir;
    } else if (staged != NULL && replacement_complete(in, err) != 0) {
        return err->code;
    }
    in->resumed = installation_has(in, dir, RECORD_FILE);
    if (in->resumed && installation_read_record(in, dir, err) != 0) {
        return err->code;
    }
    in->configured = in->resumed && (in->record.done || config == MEMBER_CONFIG_OURS);
    return 0;
}

int installation_open(struct installation *in, struct err *err)
{
    enum member_config_state config;
    int rc;

    in->packaged = in->options.dir == NULL;
    rc = in->packaged ? service_locate(in, err) : locate_below_dir(in, err);
    if (rc != 0 || take_lock(in, err) != 0) {
        return err->code;
    }
    config = member_config_state(in);
    if (((config == MEMBER_CONFIG_OURS || config == MEMBER_CONFIG_BLOCKED) &&
         member_config_find_data(in, err) != 0) ||
        find_progress(in, config, err) != 0) {
        return err->code;
    }
    if (must_replace(in, config)) {
        return begin_replacement(in, config, err);
    }
    if (in->resumed && check_repetition(in, err) != 0) {
        return err->code;
    }
    if (in->configured && config == MEMBER_CONFIG_REPLACEABLE) {
        return err_set(err, ERR_EXISTS,
                       "%s already belongs to member %s, whose %s is missing; nothing "
                       "was changed. Restore that file or, to discard the member and its "
                       "data, empty that directory and %s",
                       in->trust_dir, in->record.name, in->config_file, in->data_dir);
    }
    return in->configured ? 0 : check_unused(in, config, err);
}

void installation_close(struct installation *in)
{
    if (in->lock >= 0) {
        close(in->lock);
    }
    arena_wipe(&in->arena);
    arena_close(&in->arena);
}

/* ---- keys and certificates ---- */

struct cert *installation_old_key(const struct installation *in)
{
    struct cert *key = NULL;

    return trust_dir_member_key(in->trust_dir, &key, &(struct err){0}) == 0 ? key : NULL;
}

Kvd__Command__TrustFile *installation_trust_file(struct installation *in)
{
    Kvd__Command__TrustFile *file;

    return trust_dir_read(in->trust_dir, &in->arena, &file, NULL) == 0 ? file : NULL;
}

int installation_key(struct installation *in, struct cert **out, struct err *err)
{
    if (in->configured || installation_has(in, in->trust_dir, TRUST_MEMBER_KEY)) {
        return trust_dir_member_key(in->trust_dir, out, err);
    }
    if (cert_new_key(out, err) != 0) {
        return err->code;
    }
    return trust_dir_put_key(in->trust_dir, TRUST_MEMBER_KEY, *out, err);
}

int installation_trust(const struct installation *in, const Kvd__Command__TrustFile *file,
                       struct err *err)
{
    const struct trust_subject subject = {
        .name = in->record.name, .hosts = &in->record.address, .n_hosts = 1};
    int rc = trust_dir_write(in->trust_dir, file, err);

    return rc != 0 ? rc : trust_dir_refresh(in->trust_dir, &subject, time(NULL), err);
}
