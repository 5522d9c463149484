#include "cli/lib/login.h"

#include <stdlib.h>
#include <string.h>

#include "api/decode.h"
#include "api/status.h"
#include "base/limits.h"
#include "base/mem.h"
#include "cli/lib/failover.h"
#include "cli/lib/password_file.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "rpc.pb-c.h"

#define PATH    "/etcdserverpb.Auth/Authenticate"
#define LOOK_MS 1000 /* from one look at a file to the next */

void login_forget(struct last_token *last)
{
    if (last != NULL) {
        free(last->text);
        last->text = NULL;
    }
}

static void keep_token(struct login *login, const char *token)
{
    login->state = LOGIN_DONE;
    link_set_token(login->link, token);
    if (login->last != NULL) {
        login_forget(login->last);
        login->last->text = mem_strdup(token);
    }
}

static void take_token(struct login *login)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    const Etcdserverpb__AuthenticateResponse *res =
        (const Etcdserverpb__AuthenticateResponse *)api_decode_own(
            &etcdserverpb__authenticate_response__descriptor, buf_slice(&login->reply),
            &arena, &login->err);

    if (res != NULL) {
        keep_token(login, res->token);
    } else {
        login->state = LOGIN_FAILED;
        err_prefix(&login->err, ERR_CORRUPT, "Authenticate: cannot decode the reply");
    }
    arena_close(&arena);
}

static void on_message(struct stream *stream, struct slice bytes)
{
    struct login *login = container_of(stream, struct login, stream);

    buf_append(&login->reply, bytes.ptr, bytes.len); /* too much will not decode */
}

static void note_refusal(struct login *login, const struct stream_end *end)
{
    struct attempt attempt = {.kind = ATTEMPT_READ};
    enum verdict verdict = failover_judge(&attempt, end);
    int64_t again_ms = clock_ms() + end->retry_ms;

    if (verdict == VERDICT_LATER && end->retry_ms > 0 && again_ms < login->deadline_ms) {
        login->state = LOGIN_WAITING;
        login->due_ms = again_ms;
        return;
    }
    login->state = LOGIN_FAILED;
    login->wrong = refusal_of(end->text) == REFUSAL_AUTH_FAILED;
    login->passing = verdict != VERDICT_REFUSED && verdict != VERDICT_LATER;
    refusal_explain(&login->err, "Authenticate", end->grpc_code, end->text);
    if (login->wrong && login->doubt != NULL) {
        err_prefix(&login->err, ERR_REFUSED, "%s", login->doubt);
    }
    login->err.code = verdict == VERDICT_REFUSED ? ERR_REFUSED : ERR_NETWORK;
}

static void on_ended(struct stream *stream, const struct stream_end *end)
{
    struct login *login = container_of(stream, struct login, stream);

    if (!end->answered) {
        login->state = LOGIN_FAILED;
        login->err = end->err;
        err_prefix(&login->err, end->err.code, "Authenticate");
    } else if (end->grpc_code == GRPC_OK) {
        take_token(login);
    } else if (refusal_of(end->text) == REFUSAL_AUTH_NOT_ENABLED) {
        login->state = LOGIN_DONE; /* nobody asks for a token */
    } else if (refusal_of(end->text) == REFUSAL_TOO_MANY_REQUESTS &&
               login->last != NULL && login->last->text != NULL) {
        login->state = LOGIN_DONE;
        link_set_token(login->link, login->last->text);
    } else {
        note_refusal(login, end);
    }
}

static int send(struct login *login, const char *user, const char *password)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    size_t size;
    uint8_t *packed;
    int rc;

    request.name = (char *)user;
    request.password = (char *)password;
    size = etcdserverpb__authenticate_request__get_packed_size(&request);
    packed = mem_alloc(size + 1);
    etcdserverpb__authenticate_request__pack(&request, packed);
    rc = stream_send(&login->stream, slice_of(packed, size));
    explicit_bzero(packed, size);
    free(packed);
    return rc;
}

/* What cannot be read may be about to be replaced: that is no refusal. */
static void show(struct login *login, const struct credentials *credentials)
{
    char text[PASSWORD_FILE_MAX] = "";
    const char *password = credentials->password;

    if (credentials->password_file != NULL) {
        password = text;
        if (password_file_read(credentials->password_file, text, &login->err) != 0) {
            login->err.code = ERR_NETWORK;
            login->state = LOGIN_FAILED;
            stream_stop(&login->stream);
            return;
        }
    }
    login->doubt = password == text ? password_file_doubt(text) : NULL;
    if (send(login, credentials->user, password) == 0) {
        stream_complete(&login->stream);
        login->state = LOGIN_RUNNING;
    } else {
        login->state = LOGIN_FAILED;
        err_set(&login->err, ERR_NETWORK,
                "Authenticate: the server is not accepting requests");
    }
    explicit_bzero(text, sizeof(text));
}

/* ---- tokens in files ---- */

int login_read_token(const char *path, struct buf *out, struct err *err)
{
    static const char blanks[] = " \t\r\n";
    char *text;
    int rc = small_file_read(path, out, err);

    if (rc != 0) {
        return rc;
    }
    if (buf_append(out, "", 1) != 0) {
        return err_set(err, ERR_TOO_BIG, "%s is too large for an auth token", path);
    }
    text = (char *)buf_slice(out).ptr;
    buf_consume(out, strspn(text, blanks));
    text = (char *)buf_slice(out).ptr;
    text[strcspn(text, blanks)] = '\0';
    for (const char *at = text; *at != '\0'; at++) {
        if (*at < '!' || *at > '~') {
            return err_set(err, ERR_INVALID, "%s does not contain a valid auth token",
                           path);
        }
    }
    return text[0] != '\0' ? 0 : err_set(err, ERR_INVALID, "%s is empty", path);
}

static int show_file(struct login *login, struct link *link, const char *path)
{
    struct buf text = BUF_SECRET(LIMIT_HEADER_BYTES);
    int rc;

    login->looked_ms = clock_ms();
    login->mark = file_mark_at(path);
    rc = login_read_token(path, &text, &login->err);
    if (rc == 0) {
        link_set_token(link, (const char *)buf_slice(&text).ptr);
    }
    buf_close(&text);
    return rc;
}

void login_refresh(struct login *login, struct link *link,
                   const struct credentials *credentials)
{
    struct file_mark mark;

    if (credentials->token_file == NULL || clock_ms() < login->looked_ms + LOOK_MS) {
        return;
    }
    login->looked_ms = clock_ms();
    mark = file_mark_at(credentials->token_file);
    if (!file_mark_same(&mark, &login->mark)) {
        show_file(login, link, credentials->token_file); /* else the earlier one stays */
    }
}

/* ---- the call ---- */

void login_start(struct login *login, struct link *link,
                 const struct credentials *credentials, int64_t timeout_ms)
{
    static const struct stream_events events = {on_message, on_ended};
    int64_t now_ms = clock_ms();

    if (credentials->token_file != NULL) {
        login->wrong = show_file(login, link, credentials->token_file) != 0;
        login->state = login->wrong ? LOGIN_FAILED : LOGIN_DONE;
        return;
    }
    if (login->state == LOGIN_NONE) {
        login->deadline_ms = now_ms + timeout_ms;
    }
    if (login->state == LOGIN_NONE && login->link != NULL) {
        login_forget(login->last); /* this link's token was rejected */
    }
    login->link = link;
    link_set_token(link, NULL); /* etcd would reject the login for an expired one */
    buf_close(&login->reply);
    login->reply = BUF_SECRET(64 * KIB);
    login->stream.events = &events;
    login->stream.secret = true;
    login->stream.urgent = true;
    /* No hasleader: a local administrator may log in without a quorum. */
    if (stream_start(&login->stream, link, PATH, login->deadline_ms - now_ms, false)) {
        show(login, credentials);
        return;
    }
    login->state = LOGIN_FAILED;
    err_set(&login->err, ERR_NETWORK,
            "Authenticate: the server is not accepting requests");
}

void login_close(struct login *login)
{
    buf_close(&login->reply);
}
