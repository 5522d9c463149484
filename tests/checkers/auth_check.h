/* Could users do what their rights permit, and nothing else? What each of them asked is
 * compared with a model of who may do what.
 *
 * The order of the log decides, and revisions tell it: a change of rights was applied
 * after the revision in the header of its answer, and before the next one.
 *
 * Checked: whatever was written, its writer could write it right then, with a token that
 * counted; nothing that was refused is in the store; what was read could be read at that
 * revision, at some moment between question and answer; nobody was denied what it was
 * permitted all the time. After a change whose outcome is not known nothing more is said
 * of its user. */
#ifndef KVD_CHECKERS_AUTH_CHECK_H
#define KVD_CHECKERS_AUTH_CHECK_H

#include "tests/checkers/chronicle.h"
#include "tests/checkers/cluster_track.h"

/* The keys: this and one digit. What is under one are the locks of its name. */
#define AUTH_PREFIX     "/sim/auth/"
#define AUTH_KEYS       8
#define AUTH_ROLES      2 /* that a user can have */
#define AUTH_GRANTS_MAX 4 /* of a role */
#define AUTH_NEEDS_MAX  8

/* ---- rights ---- */

/* Of the digits, to not included; equal: one key alone, and not what is under it. */
struct auth_range {
    uint8_t from;
    uint8_t to;
};

#define AUTH_KEY_SIZE 16
void auth_key(uint8_t digit, char text[AUTH_KEY_SIZE]);

struct auth_grant {
    struct auth_range range;
    bool read;
    bool write;
};

struct auth_role_rights {
    bool exists;
    bool given; /* to the user */
    size_t n;
    struct auth_grant grants[AUTH_GRANTS_MAX];
};

struct auth_rights {
    bool exists;       /* the user */
    uint32_t password; /* how often its tokens became void */
    struct auth_role_rights roles[AUTH_ROLES];
};

struct auth_change {
    uint64_t sent; /* ns */
    uint64_t answered;
    int64_t revision;         /* of the answer's header */
    struct auth_rights after; /* what the user has from then on */
};

struct auth_history {
    struct auth_change *changes; /* the first: it is not there */
    size_t n;
    uint64_t lost; /* ns: what it may do from then on is not known; UINT64_MAX: it is */
};

/* ---- questions ---- */

enum auth_outcome {
    AUTH_OPEN, /* no answer, or one from which nothing follows */
    AUTH_DONE,
    AUTH_DENIED,  /* the user may not */
    AUTH_REFUSED, /* for another reason, and surely without effect */
};

struct auth_need {
    bool write;
    struct auth_range range;
};

struct auth_ask {
    const char *what; /* for people */
    enum auth_outcome outcome;
    size_t user;
    uint64_t signed_sent;     /* when its token was issued, as the two below; ns */
    uint64_t signed_answered; /* 0: it had none */
    int64_t signed_revision;
    struct auth_need needs[AUTH_NEEDS_MAX];
    size_t n_needs;
    int64_t lease; /* all keys of which must be writable; 0: none */
    bool stale;    /* may be answered from the past */
    bool renews;   /* the revision precedes it, and only its user is checked again */
    bool wrote;    /* the revision is its own */
    uint64_t sent; /* ns */
    uint64_t answered;
    int64_t revision; /* of the answer's header */
    int64_t
        granted; /* of a lock: a slow member confirms that write at a later revision */
};

struct auth_log {
    struct auth_history *users;
    size_t n_users;
    struct auth_ask *asks;
    size_t n;
    size_t room; /* private */
};

void auth_log_close(struct auth_log *log);

/* A user that is not there yet; returns its place. */
size_t auth_log_add_user(struct auth_log *log);
void auth_log_change(struct auth_log *log, size_t user, const struct auth_change *change);

/* What it has after its last change. */
const struct auth_rights *auth_log_rights(const struct auth_log *log, size_t user);

/* Returns its place. What it writes has auth_log_value of it as value. */
size_t auth_log_ask(struct auth_log *log, const struct auth_ask *ask);

/* The same ask may put several values, numbered in their order. */
#define AUTH_VALUE_SIZE 32
void auth_log_value(size_t ask, unsigned number, char text[AUTH_VALUE_SIZE]);

/* 0, or ERR_CORRUPT with the reason. */
int auth_check(const struct chronicle *chronicle, const struct cluster_track *track,
               const struct auth_log *log, struct err *err);

#endif
