/* A container of `kvd supervise`: its settings, which come from the environment, and the
 * locks through which the supervisor and the commands of `exec` cooperate. The kernel
 * releases a lock when its holder exits, so either side can be killed at any time. */
#ifndef KVD_CLI_SETUP_CONTAINER_H
#define KVD_CLI_SETUP_CONTAINER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/err.h"
#include "base/limits.h"

#define CONTAINER_LOG "the container's log"

struct container_address {
    const char *text; /* HOST:PORT */
    const char *host;
    int64_t port; /* for clients */
    int64_t status_port;
};

struct container {
    struct container_address own;
    struct container_address others[LIMIT_MEMBERS];
    size_t n_others;
    size_t n_before;  /* how many of the others precede this one in the list */
    const char *list; /* all addresses */
    const char *name;
    const char *listen;      /* an IP address */
    const char *status_host; /* likewise, for /livez and /readyz */
    const char *dir;
    const char *backup_dir;
    const char *secret_file;
    bool has_default_backup_dir;
    bool auto_init;
    int locks;
    /* For kvd init and kvd join. */
    bool is_awaited[LIMIT_MEMBERS]; /* that container is expected to join */
    uint64_t failures_before;
    bool has_beacon; /* see container_beacon.h */
    struct arena arena;
};

/* Each is a byte of one file. */
enum container_lock {
    LOCK_SUPERVISOR,
    LOCK_SETUP,  /* shared: by each operator's kvd init and kvd join, until it exits */
    LOCK_PAUSE,  /* such a command asks the supervisor to stop kvd */
    LOCK_MEMBER, /* by the supervisor while kvd runs, or by the command that paused it */
};

bool container_is_configured(void);
const char *container_dir(void); /* of the member; it may not exist */

/* Reads the settings, and creates the directory and the file for the locks. Returns
 * ERR_INVALID or ERR_IO. Close after a failure too. */
int container_open(struct container *c, struct err *err);
void container_close(struct container *c);

/* Rereads the settings that come from files, and invalidates all strings of `c`. A
 * failure keeps the addresses, and turns auto_init off. */
int container_refresh(struct container *c, struct err *err);

bool container_lock(const struct container *c, enum container_lock lock, bool waits);
void container_unlock(const struct container *c, enum container_lock lock);

/* Whether another process has the lock. */
bool container_is_locked(const struct container *c, enum container_lock lock);

/* How often kvd has failed. Only a change of the number has a meaning. */
uint64_t container_failures(const struct container *c);
void container_count_failure(const struct container *c);

/* With brackets around an IPv6 address. The caller frees the result. */
char *container_host_port(const char *host, int64_t port);

#endif
