/* The first call on a link of a client that has a password: it shows the password and
 * gets the token that all other calls on this link show. It is repeated when the token is
 * rejected. A token that comes in a file is shown as it is. */
#ifndef KVD_LIB_LOGIN_H
#define KVD_LIB_LOGIN_H

#include "base/buf.h"
#include "base/err.h"
#include "base/small_file.h"
#include "cli/lib/connection.h"

struct credentials {
    const char *user; /* NULL: nobody, there is no login */
    const char *password;
    const char *password_file; /* holds it, instead, whenever it is shown; or NULL */
    const char *token_file; /* or NULL; instead: an identity provider's token is shown */
};

enum login_state {
    LOGIN_NONE,
    LOGIN_RUNNING,
    LOGIN_WAITING, /* the server is busy: to be started again when it is due */
    LOGIN_DONE,
    LOGIN_FAILED,
};

/* The token of a client's last login. A rate limit rejects logins long before renewals,
 * so a new link shows this token if its own login is rejected for that reason. */
struct last_token {
    char *text; /* or NULL */
};

void login_forget(struct last_token *last);

/* Zeroed at first. On the I/O thread. */
struct login {
    struct last_token *last; /* in: shared by the links of a client; may be NULL */
    enum login_state state;
    struct err err; /* why it failed */
    bool wrong;     /* what is shown is, and will be at the other endpoints, too */
    bool passing;   /* the member cannot serve now; a later login may succeed */
    int64_t due_ms;
    int64_t deadline_ms; /* private, as all below */
    struct stream stream;
    struct link *link;
    struct buf reply;
    struct file_mark mark; /* of the file with the token */
    int64_t looked_ms;
    const char *doubt; /* of password_file_doubt */
};

/* The link is up; state tells the outcome later. The time is that of all tries. */
void login_start(struct login *login, struct link *link,
                 const struct credentials *credentials, int64_t timeout_ms);
void login_close(struct login *login);

/* Appends the token in a file, as a C string, without blanks around it. */
int login_read_token(const char *path, struct buf *out, struct err *err);

/* Tokens expire, and somebody puts new ones into the file: those are shown from then on.
 */
void login_refresh(struct login *login, struct link *link,
                   const struct credentials *credentials);

#endif
