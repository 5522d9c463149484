/* Who changed a key last, and when: the server's own records (kvd.v1.History). etcd has
 * none; then all of it stays empty. */
#ifndef KVD_CLI_RELEASE_LAST_WRITER_H
#define KVD_CLI_RELEASE_LAST_WRITER_H

#include "cli/session.h"

struct whose {
    const char *user;    /* "" when there are no users */
    const char *address; /* of the client */
    int64_t at_ms;       /* 0: not known */
};

struct whose_source {
    struct session *session;
    bool none; /* private: the server has no such records */
};

/* rev: as of this revision. What is found lives in the session's arena. */
int whose_key(struct whose_source *source, struct slice key, int64_t rev,
              struct whose *out, struct err *err);

/* All changes that made a range what it is, by their revisions. */
struct whose_list {
    struct whose *items;
    int64_t *revs;
    size_t n;
};

int whose_range(struct whose_source *source, const struct key_range *range, int64_t rev,
                struct whose_list *out, struct err *err);
struct whose whose_at(const struct whose_list *list, int64_t rev);

/* The last change of a range up to rev, 0: until now; deletes count. *changed: its
 * revision; 0: there was none, or the server does not tell. */
int whose_last(struct whose_source *source, const struct key_range *range, int64_t rev,
               int64_t *changed, struct whose *out, struct err *err);

/* "alice", or the address; "" when it is not known. */
const char *whose_name(const struct whose *whose);

/* "2026-12-18 17:05:11", in the zone of who reads it; "" when it is not known. */
#define WHOSE_TIME 32
void whose_time(const struct whose *whose, char text[WHOSE_TIME]);

/* Members of an object; nothing for what is not known. */
void whose_json(const struct whose *whose, struct json *j);

#endif
