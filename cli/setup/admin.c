#include "cli/setup/admin.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/bytes.h"
#include "base/hex.h"
#include "base/limits.h"
#include "cli/admin/trust.h"
#include "cli/context_file.h"
#include "cli/files/folder_swap.h"
#include "cli/lib/client.h"
#include "cli/lib/refusal.h"
#include "cli/setup/member_config.h"
#include "cli/trust/credentials.h"
#include "cli/trust/credentials_contexts.h"
#include "cli/trust/locked_dir.h"
#include "rpc.pb-c.h"

#define TIMELINES_MS 5000

#define CHECK_MS 2000

const char *admin_context_name(struct installation *in)
{
    return in->record.context == 1
               ? "kvd"
               : installation_printf(in, "kvd-%d", (int)in->record.context);
}

static const char *directory(struct installation *in)
{
    char *dir = credentials_dir(admin_context_name(in));
    const char *copy = arena_text(&in->arena, dir != NULL ? dir : "");

    free(dir);
    return copy;
}

/* cloud-init sets no HOME, and sudo may keep that of the user, who could not read files
 * that root creates there. */
static void use_own_home(void)
{
    const struct passwd *user = getpwuid(geteuid());
    const char *home = getenv("HOME");
    struct stat facts;

    if (user != NULL && (home == NULL || stat(home, &facts) != 0 ||
                         facts.st_uid != geteuid() || strcmp(home, "/") == 0)) {
        setenv("HOME", user->pw_dir, 1);
        unsetenv("XDG_CONFIG_HOME");
    }
}

/* The file and the directories above it may not exist yet. */
static int check_writable(struct installation *in, const char *file, struct err *err)
{
    char *path = arena_text(&in->arena, file);
    char *slash;

    while ((slash = strrchr(path, '/')) != NULL && slash != path) {
        *slash = '\0';
        if (access(installation_printf(in, "%s/.", path), W_OK) == 0) {
            break;
        }
        if (errno != ENOENT) {
            return err_set(err, ERR_IO, "cannot store a context in %s: %s", path,
                           strerror(errno));
        }
    }
    return 0;
}

/* A new record means that an earlier owner of the trust directory is erased or replaced.
 */
static bool is_available(struct installation *in, const struct contexts *contexts)
{
    const json_t *context = json_object_get(contexts->all, admin_context_name(in));
    struct buf owner = BUF_INIT(64 * KIB);
    bool erased;

    if (context != NULL && !credentials_context_uses(context, directory(in))) {
        return false;
    }
    erased = locked_dir_read(directory(in), CREDENTIALS_OWNER, &owner,
                             &(struct err){0}) == 0 &&
             slice_eq(buf_slice(&owner), slice_str(in->trust_dir));
    buf_close(&owner);
    return erased || access(directory(in), F_OK) != 0;
}

int admin_open(struct installation *in, struct err *err)
{
    struct contexts contexts;
    int rc;

    if (in->packaged) {
        use_own_home();
    } else {
        const char *own = installation_printf(in, "%s/contexts.json", in->root);

        in->has_own_contexts = context_same_text(getenv("KVCTL_CONTEXTS_FILE"), own);
        setenv("KVCTL_CONTEXTS_FILE", own, 1);
    }
    rc = contexts_open(&contexts, err);
    if (rc == 0 && contexts.path == NULL) {
        rc = err_set(err, ERR_INVALID, "HOME is not set; set KVCTL_CONTEXTS_FILE");
    }
    if (rc == 0) {
        rc = check_writable(in, contexts.path, err);
    }
    if (rc == 0 && in->record.context == 0) {
        do {
            in->record.context++;
        } while (!is_available(in, &contexts));
    }
    contexts_close(&contexts);
    return rc;
}

/* Tells this setup's key from that of an earlier member. */
static int find_tag(struct installation *in, char tag[TRUST_ID_TEXT], struct err *err)
{
    struct cert *member;
    int rc = installation_key(in, &member, err);

    if (rc == 0) {
        hex_encode(cert_key_id(member), KEY_ID_SIZE, tag);
        cert_free(member);
    }
    return rc;
}

static int write_owner(struct installation *in, struct err *err)
{
    struct locked_dir dir = {.fd = -1};
    int rc = locked_dir_create(directory(in), err);

    if (rc == 0) {
        rc = locked_dir_open(&dir, directory(in), err);
    }
    if (rc == 0) {
        rc = locked_dir_put(&dir, CREDENTIALS_OWNER, in->trust_dir, err);
    }
    locked_dir_close(&dir);
    return rc;
}

int admin_key(struct installation *in, struct cert **out, struct err *err)
{
    char tag[TRUST_ID_TEXT];

    if (find_tag(in, tag, err) != 0 || write_owner(in, err) != 0) {
        return err->code;
    }
    return credentials_login_key(directory(in), tag, out, err);
}

void admin_forget_key(struct installation *in)
{
    char tag[TRUST_ID_TEXT];

    if (!installation_has(in, directory(in), CREDENTIALS_KEY)) {
        folder_remove(directory(in));
    } else if (find_tag(in, tag, &(struct err){0}) == 0) {
        credentials_login_discard(directory(in), tag);
    }
}

int admin_install(struct installation *in, const Kvd__V1__Authority *authority,
                  struct slice certificate, const char *endpoints, struct err *err)
{
    Kvd__V1__EnrollResponse issued = KVD__V1__ENROLL_RESPONSE__INIT;
    char tag[TRUST_ID_TEXT];
    struct cert *key;
    int rc;

    if (find_tag(in, tag, err) != 0 ||
        credentials_login_key(directory(in), tag, &key, err) != 0) {
        return err->code;
    }
    issued.authority = (Kvd__V1__Authority *)authority;
    issued.certificate = api_bytes(certificate);
    rc = credentials_login(directory(in), tag, key, &issued, endpoints, err);
    cert_free(key);
    if (rc != 0) {
        return rc;
    }
    return credentials_add_context(admin_context_name(in), directory(in), endpoints, err);
}

/* A joining member is promoted automatically, but is never reported as a learner. A
 * redundant promotion waits until the vote is committed (node/rpc/member_wait.h). */
static int await_vote(struct client *client, uint64_t id, struct arena *arena,
                      struct err *err)
{
    Etcdserverpb__MemberPromoteRequest request =
        ETCDSERVERPB__MEMBER_PROMOTE_REQUEST__INIT;
    Etcdserverpb__MemberPromoteResponse *response;
    int rc;

    request.id = id;
    rc =
        client_call(client, &client_member_promote, &request.base, arena, &response, err);
    if (rc == 0 || refusal_in(err) == REFUSAL_MEMBER_NOT_LEARNER) {
        return 0;
    }
    return err_prefix(err, rc, "it does not vote yet");
}

static int ask_member(struct client *client, bool joins, struct err *err)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    Etcdserverpb__StatusResponse *status;
    Etcdserverpb__RangeResponse *counted;
    uint8_t key[] = {0};
    struct arena arena;
    int rc;

    arena_init(&arena, 1 << 20);
    range.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
    range.count_only = true;
    rc = client_call(client, &client_range, &range.base, &arena, &counted, err);
    if (rc == 0) {
        rc = client_call(client, &client_status, &request.base, &arena, &status, err);
    }
    if (rc == 0 && joins && status->header != NULL && !status->islearner) {
        rc = await_vote(client, status->header->member_id, &arena, err);
    }
    arena_close(&arena);
    return rc;
}

int admin_connect(struct installation *in, const struct endpoint *endpoint,
                  int64_t timeout_ms, struct client **out, struct err *err)
{
    const char *dir = directory(in);
    struct client_options options = {.endpoints = endpoint,
                                     .n_endpoints = 1,
                                     .fixed = true,
                                     .dial_timeout_ms = timeout_ms,
                                     .command_timeout_ms = timeout_ms};

    if (endpoint->scheme != ENDPOINT_HTTP &&
        installation_has(in, dir, CREDENTIALS_CERT)) {
        options.tls = (struct tls_options){
            .ca_file = installation_printf(in, "%s/" CREDENTIALS_CA, dir),
            .cert_file = installation_printf(in, "%s/" CREDENTIALS_CERT, dir),
            .key_file = installation_printf(in, "%s/" CREDENTIALS_KEY, dir)};
    }
    return client_open(&options, out, err);
}

const char *admin_endpoints(struct installation *in)
{
    struct stored_credentials stored = {0};
    bool loaded = credentials_load(directory(in), &stored, NULL) == 0;
    const char *list = arena_text(&in->arena, loaded ? stored.state.endpoints : "");

    credentials_close(&stored);
    return list;
}

int admin_check_ready(struct installation *in, struct err *err)
{
    struct endpoint endpoint;
    struct client *client;
    int rc;

    if (member_config_local_endpoint(in, &endpoint, err) != 0) {
        return err->code;
    }
    rc = admin_connect(in, &endpoint, CHECK_MS, &client, err);
    if (rc == 0) {
        rc = ask_member(client, strcmp(in->command, "join") == 0, err);
        client_close(client);
    }
    return rc;
}

static const Kvd__V1__ListTimelinesResponse *ask_timelines(struct installation *in,
                                                           const struct endpoint *url)
{
    Kvd__V1__ListTimelinesRequest request = KVD__V1__LIST_TIMELINES_REQUEST__INIT;
    const Kvd__V1__ListTimelinesResponse *response;
    struct client *client;
    struct err why;
    int rc;

    if (admin_connect(in, url, TIMELINES_MS, &client, &why) != 0) {
        return NULL;
    }
    rc = client_call(client, &client_list_timelines, &request.base, &in->arena, &response,
                     &why);
    client_close(client);
    return rc == 0 && response->header != NULL ? response : NULL;
}

/* The first endpoint is this member's own, which runs only if it is packaged. */
const Kvd__V1__ListTimelinesResponse *admin_list_timelines(struct installation *in)
{
    struct endpoint *all = arena_alloc(&in->arena, LIMIT_ENDPOINTS * sizeof(*all));
    int n = endpoint_parse_list(admin_endpoints(in), all, LIMIT_ENDPOINTS, NULL);
    const Kvd__V1__ListTimelinesResponse *response = NULL;

    for (int i = 1; response == NULL && i <= n; i++) {
        response = ask_timelines(in, &all[i % n]);
    }
    return response;
}

void admin_explain(struct installation *in)
{
    const char *name = admin_context_name(in);
    const char *sudo = getenv("SUDO_USER");
    struct contexts contexts;

    if (contexts_open(&contexts, NULL) != 0) {
        contexts_close(&contexts);
        return;
    }
    if (in->packaged) {
        printf("\nThe administrator's context \"%s\" is in %s.\n", name, contexts.path);
    } else if (in->container != NULL && in->has_own_contexts) {
        puts("\nIn this container, kvctl acts as the cluster's administrator.");
    } else {
        printf("\nTo use kvctl as the cluster's administrator:\n\n"
               "  export KVCTL_CONTEXTS_FILE=%s\n",
               installation_quote(in, contexts.path));
    }
    if (in->packaged && sudo != NULL && strcmp(sudo, "root") != 0) {
        printf("It belongs to root, not to %s: run kvctl with sudo, or get your own "
               "with\n\n  sudo kvctl invite --user root | kvctl login -\n",
               sudo);
    }
    if (!context_same_text(contexts_current(&contexts), name)) {
        printf("\nAnother context is current%s. To switch:\n\n  kvctl context use %s\n",
               in->record.recovery == RECOVERY_TEST_COPY
                   ? ", so kvctl still reaches that cluster, which may be\nthe original, "
                     "and not this test copy"
                   : "",
               name);
    }
    contexts_close(&contexts);
}
