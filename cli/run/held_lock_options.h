/* What lock and elect have in common: their options, and the way from waiting to the end.
 */
#ifndef KVD_CLI_RUN_HELD_LOCK_OPTIONS_H
#define KVD_CLI_RUN_HELD_LOCK_OPTIONS_H

#include "cli/option.h"
#include "cli/run/held_lock.h"

struct held_lock_flags {
    int64_t ttl_ms;
    int64_t wait_ms;  /* TENURE_WAIT_FOREVER */
    int64_t grace_ms; /* -1: a part of the TTL */
};

#define TENURE_TTL_MS 10000

#define TENURE_FLAGS_DEFAULT                                                             \
    {                                                                                    \
        .ttl_ms = TENURE_TTL_MS, .wait_ms = TENURE_WAIT_FOREVER, .grace_ms = -1          \
    }

/* Rows of an option table, with the place of a struct held_lock_flags in its values. */
#define TENURE_FLAGS(at)                                                                 \
    {"wait",          0,                                                                 \
     OPTION_DURATION, (at) + offsetof(struct held_lock_flags, wait_ms),                  \
     "TIME",          "maximum time to wait, e.g. 30s; default: no limit"},              \
        {"ttl",                                                                          \
         0,                                                                              \
         OPTION_DURATION,                                                                \
         (at) + offsetof(struct held_lock_flags, ttl_ms),                                \
         "TIME",                                                                         \
         "lease TTL; bounds the connection loss that is tolerated; default 10s"},        \
    {                                                                                    \
        "grace", 0, OPTION_DURATION, (at) + offsetof(struct held_lock_flags, grace_ms),  \
            "TIME",                                                                      \
            "delay from SIGTERM to SIGKILL; default: 30% of the TTL, at most 10s"        \
    }

/* Checks the flags and puts them into *tenure. EXIT_ARGUMENTS. */
enum exit_code held_lock_flags_read(const struct held_lock_flags *flags,
                                    struct held_lock_options *tenure, struct err *err);

/* The tenure's key as `get` prints it. */
enum exit_code held_lock_print(struct session *session, const struct held_lock *tenure,
                               struct err *err);

typedef enum exit_code (*held_lock_show_cb)(struct session *session,
                                            const struct held_lock *tenure,
                                            struct err *err);

/* Takes it; runs the command under it or, without one, shows it and waits for a signal;
 * gives it back. With a period, EXIT_OK also means that the command was skipped. */
enum exit_code held_lock_and_hold(struct session *session,
                                  const struct held_lock_flags *flags,
                                  const struct held_lock_options *wanted,
                                  const char *const *command, held_lock_show_cb show,
                                  struct err *err);

#endif
