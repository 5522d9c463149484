/* The last writer of a key and the time of the write, from the server's kvd.v1.History.
 * etcd has no such records, so all fields stay empty. */
#ifndef KVD_CLI_RELEASE_LAST_WRITER_H
#define KVD_CLI_RELEASE_LAST_WRITER_H

#include "cli/session.h"

struct last_writer {
    const char *user;    /* "" without authentication */
    const char *address; /* of the client */
    int64_t at_ms;       /* 0: unknown */
};

struct last_writer_source {
    struct session *session;
    bool none; /* private: the server has no such records */
};

/* Reads as of revision rev. The result is allocated from the session's arena. */
int last_writer_of_key(struct last_writer_source *source, struct slice key, int64_t rev,
                       struct last_writer *out, struct err *err);

/* The writers of a range's keys, by modification revision. */
struct last_writer_list {
    struct last_writer *items;
    int64_t *revs;
    size_t n;
};

int last_writer_of_keys(struct last_writer_source *source, const struct key_range *range,
                        int64_t rev, struct last_writer_list *out, struct err *err);
struct last_writer last_writer_at(const struct last_writer_list *list, int64_t rev);

/* Reads the last change or deletion in a range up to rev (0: now). *changed is its
 * revision, or 0 if there was none or the server does not report it. */
int last_writer_of_range(struct last_writer_source *source, const struct key_range *range,
                         int64_t rev, int64_t *changed, struct last_writer *out,
                         struct err *err);

/* Returns the user, or else the address; "" if unknown. */
const char *last_writer_name(const struct last_writer *writer);

/* Local time such as "2026-12-18 17:05:11"; "" if unknown. */
#define LAST_WRITER_TIME 32
void last_writer_time(const struct last_writer *writer, char text[LAST_WRITER_TIME]);

/* Writes the known fields as members of a JSON object. */
void last_writer_json(const struct last_writer *writer, struct json *j);

#endif
