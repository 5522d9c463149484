/* The member that `kvd init` or `kvd join` sets up: its options, paths and progress.
 *
 * Both commands take the same steps (steps.h, ADR 44), and each step can be repeated:
 *
 *  1. Lock the trust directory, inspect the machine, choose an action and run all its
 *     checks. A failure leaves only directories.
 *  2. Save the record of the options and the private keys. From here on, a repeated
 *     command sets up the same member.
 *  3. Create the cluster or enroll, and write the trust files and the context.
 *  4. Install kvd.yaml. The member cannot run earlier, and step 3 is never repeated
 *     later, so a lost data directory is never bootstrapped again.
 *  5. Start the service, print the result and mark the record as done.
 *
 * A recovery, or a join on a former member, replaces step 2 with replacement.h. */
#ifndef KVD_CLI_SETUP_INSTALLATION_H
#define KVD_CLI_SETUP_INSTALLATION_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/arena.h"
#include "base/err.h"
#include "cli/setup/plan.h"
#include "cli/setup/record.h"
#include "command.pb-c.h"
#include "node/os/apply_failure.h"
#include "node/pki/cert.h"

/* NULL or 0: not given. */
struct setup_options {
    const char *dir;
    const char *name;
    const char *address; /* without a port, once it is parsed */
    const char *listen;
    const char *cert_hosts;
    int64_t client_port;
    int64_t peer_port;
    const char *lifetime;
    int64_t lifetime_ms; /* parsed from it */
    int64_t timeout_ms;
    int64_t patience_ms; /* timeout_ms if it was given, and otherwise 0 */
    bool dry_run;
    bool force;
    bool help;
    /* For a recovery. */
    const char *from;
    bool from_survivor;
    const char *at;
    int64_t revision;
    const char *stop_before;
    struct apply_point stop; /* parsed from it */
    int64_t past;
    const char *pipe;
    const char *ca_key;
    struct slice ca_key_input; /* what standard input had, for --ca-key - */
    bool allow_gap;
    bool test; /* see drill.h */
};

/* The machine before this command. inspect.h fills in all but the last two fields. */
struct inspection {
    enum setup_found found;
    enum setup_match match;
    bool has_record;
    bool has_data;   /* a member's IDENTITY file */
    bool is_removed; /* according to its data directory */
    /* With the name, addresses and ports of kvd.yaml. Without a record it has only those,
     * if any. */
    struct setup_record record;
    const char *contradiction;      /* a recorded option that this command changes */
    const char *data_entry;         /* any name in the data directory, or NULL */
    Kvd__Command__TrustFile *trust; /* NULL: missing or damaged */
    enum setup_standing standing;
    const char *needed_at; /* the quorum that lists the member, or NULL */
};

struct container;

struct installation {
    enum setup_goal goal;
    const char *command;    /* "init" or "join", for messages */
    const char *source;     /* as in the record, for this command */
    const char *invitation; /* likewise */
    const char *server;     /* the path of kvd */
    struct setup_options options;
    bool name_is_given; /* by --name, and not by a former member */
    struct inspection here;
    enum setup_action action;
    const char *remedy;          /* follows the error message, or is NULL */
    struct setup_record record;  /* of the member that this command sets up or keeps */
    struct arena arena;          /* holds all strings */
    bool packaged;               /* without --dir: systemd runs the member */
    struct container *container; /* kvd supervise runs the member; or NULL */
    bool is_unattended;          /* that supervisor runs this kvd join */
    bool is_auto_init;           /* or this kvd init */
    bool has_own_contexts;       /* KVCTL_CONTEXTS_FILE was already the one in --dir */
    bool sets_owner; /* root acts for the unit's user, or the owner of --dir */
    uid_t uid;
    gid_t gid;
    int owner_depth;  /* see owner.h */
    const char *root; /* the absolute path of --dir */
    const char *config_file;
    const char *data_dir;
    const char *trust_dir;
    const char *backup_dir;
    const char *log_dir;
    int lock;
    /* What replacement_close releases. */
    bool staging; /* staged files exist, and are not committed */
    bool stopped; /* this command has stopped the unit, which was active */
    int data_lock;
};

/* Finds the paths and takes the lock. Close after a failure too. */
int installation_open(struct installation *in, struct err *err);
void installation_close(struct installation *in);

/* Sets the paths for --dir. root is absolute, and must outlive the installation. */
void installation_use_dir(struct installation *in, const char *root);

/* Whether systemd or a supervisor runs the member; see service.h. */
bool installation_has_service(const struct installation *in);

/* Creates the member's directories, and fails unless they are writable. */
int installation_prepare(const struct installation *in, struct err *err);

int installation_save(const struct installation *in, struct err *err);

/* The record in any directory. Reading returns ERR_CORRUPT if it is unusable. */
int installation_save_in(const struct installation *in, const char *dir, struct err *err);
int installation_read_record(struct installation *in, const char *dir,
                             struct setup_record *out, struct err *err);

/* Creates a directory that belongs to the member's user, and any missing parents. */
int installation_directory(const struct installation *in, const char *path, mode_t mode,
                           struct err *err);

/* These return NULL if the file is missing or damaged. The caller frees the key. */
struct cert *installation_old_key(const struct installation *in);
Kvd__Command__TrustFile *installation_trust_file(struct installation *in);

/* Undoes step 2, when it is certain that no cluster knows the keys. */
void installation_forget(const struct installation *in);

/* Loads the member's private key, or creates it durably. */
int installation_key(struct installation *in, struct cert **out, struct err *err);

/* Writes the trust file, and derives the member's certificate from it. */
int installation_trust(const struct installation *in, const Kvd__Command__TrustFile *file,
                       struct err *err);

bool installation_has(struct installation *in, const char *dir, const char *name);

/* Results are in the arena. installation_quote quotes a word for the shell. */
const char *installation_printf(struct installation *in, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
const char *installation_quote(struct installation *in, const char *word);
const char *installation_url(struct installation *in, const char *host, int64_t port);

/* This machine's host name, reduced to a valid member name. */
const char *installation_host_name(struct installation *in);

#endif
