/* The file `setup` in the trust directory: the command that set up the member, and
 * whether it has finished.
 *
 * A reader gives missing fields their defaults and ignores unknown ones. A writer writes
 * every field, because kvd 0.5.0 requires all that it knows. Add fields freely, and never
 * change their meaning. Raise RECORD_VERSION only if an older kvd would complete an
 * interrupted command wrongly: it then treats an unfinished record as unusable. */
#ifndef KVD_CLI_SETUP_RECORD_H
#define KVD_CLI_SETUP_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"
#include "cli/setup/plan.h"

#define RECORD_FILE     "setup"
#define RECORD_VERSION  1 /* also that of a record without the field */
#define MEMBER_NAME_MAX 63

/* The file stores these values. */
enum recovery_kind {
    RECOVERY_UNKNOWN = 0, /* no recovery, or one by kvd 0.5.0 */
    RECOVERY_REPLACES = 1,
    RECOVERY_TEST_COPY = 2,
};

struct setup_position {
    int64_t cluster;
    int64_t timeline;
    int64_t index; /* 0: unknown */
};

struct setup_record {
    enum setup_goal goal;
    const char *invitation;  /* a join's ID in hexadecimal, a recovery's salt, or "" */
    const char *source;      /* the options that select a recovery's data, or "" */
    const char *fingerprint; /* of the files of --from, or "" */
    const char *aside;       /* the subdirectory for a former member's files, or "" */
    const char *abandoned; /* those of unfinished earlier commands, with commas, or "" */
    const char *report;    /* what a recovery kept and lost, or "" */
    const char *name;
    const char *address; /* an IP address without brackets, or a host name */
    const char *listen;  /* an IP address */
    int64_t client_port;
    int64_t peer_port;
    int64_t lifetime_s;
    int64_t context;     /* see admin_context_name; 0: not chosen yet */
    int64_t expires_ms;  /* of the invitations of init */
    int64_t recovery;    /* an enum recovery_kind */
    int64_t predecessor; /* the ID of the cluster that a recovery's data is from, or 0 */
    int64_t automatic;   /* 1: a plain kvd init that a supervisor began */
    struct setup_position position; /* that the backups in --from reached */
    bool done;
};

/* Returns false if the record is unusable. The strings are in the arena. */
bool record_parse(struct slice text, struct arena *arena, struct setup_record *out);

/* The caller frees the result. */
char *record_format(const struct setup_record *record);

/* "init" or "join". */
const char *record_command(enum setup_goal goal);

bool member_name_valid(const char *name);

#endif
