/* kvctl elect: stands for an election and leads until a signal or while a command runs;
 * or listens who leads. */
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/command.h"
#include "cli/lib/kvd_parts.h"
#include "cli/lib/refusal.h"
#include "cli/lib/socket.h"
#include "cli/print/pair.h"
#include "cli/run/held_lock_options.h"

struct elect_options {
    struct held_lock_flags tenure;
    bool listen;
};

#define FIELD(name) offsetof(struct elect_options, name)

static const struct option_spec specs[] = {
    {"listen", 'l', OPTION_FLAG, FIELD(listen), NULL,
     "print the current leader and every leader change"},
    TENURE_FLAGS(FIELD(tenure)),
};

static const struct elect_options defaults = {.tenure = TENURE_FLAGS_DEFAULT};

/* ---- listening ---- */

#define SILENCE_MS 5000 /* then it is said why nothing is heard */
#define LOOK_MS    250  /* between checks of the contact */

struct listening {
    struct session *session;
    struct printer *printer;
    struct kvd_observer *observer;
    bool away;          /* the loss of contact was reported */
    int64_t explain_ms; /* when a missing leader is reported; INT64_MAX: it was */
    atomic_bool heard;
    int ended_fd;
    pthread_mutex_t mutex; /* of error */
    struct kvd_error error;
};

static void on_leader(void *owner, struct kvd_observer *observer,
                      const struct kvd_kv *leader, const struct kvd_error *error)
{
    struct listening *l = owner;
    struct kvd_error unwritten;
    uint64_t one = 1;

    (void)observer;
    l->heard = true;
    if (leader != NULL) {
        Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
        Mvccpb__KeyValue pair;
        Mvccpb__KeyValue *pairs[] = {&pair};
        struct err err;

        pair_of(leader, &pair);
        header.revision = leader->mod_revision;
        print_range_begin(l->printer, &header);
        print_range_kvs(l->printer, pairs, 1);
        print_range_end(l->printer, false, 1);
        if (session_flush(l->session, &err) == EXIT_OK) {
            return;
        }
        kvd_fail_from(&unwritten, &err, NULL);
        error = &unwritten;
    }
    pthread_mutex_lock(&l->mutex);
    l->error = *error;
    pthread_mutex_unlock(&l->mutex);
    one = (uint64_t)write(l->ended_fd, &one, sizeof(one));
}

static void report_contact(struct listening *l)
{
    struct kvd_error why;
    bool away = kvd_observer_stale_ms(l->observer, &why) > 0;

    if (away && !l->away) {
        fprintf(stderr, "Contact lost: %s\n", why.text);
    } else if (!away && l->away) {
        fprintf(stderr, "Reconnected.\n");
    } else if (!away && !l->heard && clock_ms() >= l->explain_ms) {
        fprintf(stderr, "The election has no leader yet.\n");
        l->explain_ms = INT64_MAX;
    }
    l->away = away;
}

/* Until a signal or the end of observing. */
static enum exit_code await_end(struct listening *l, struct signals *signals,
                                struct err *err)
{
    struct pollfd wait[] = {{.fd = signals->fd, .events = POLLIN},
                            {.fd = l->ended_fd, .events = POLLIN}};

    for (;;) {
        int number;

        if (poll(wait, ARRAY_LEN(wait), LOOK_MS) == 0) {
            report_contact(l);
        }
        while ((number = signals_next(signals)) != 0) {
            if (signals_ends(number)) {
                return EXIT_OK;
            }
            if (number == SIGTSTP) {
                raise(SIGSTOP);
            }
        }
        if (wait[1].revents != 0) {
            enum exit_code code;

            pthread_mutex_lock(&l->mutex);
            code = session_kvd_exit_code(err_from_public(err, l->error.code, &l->error));
            pthread_mutex_unlock(&l->mutex);
            return code;
        }
    }
}

static enum exit_code listen_to(struct session *session, struct signals *signals,
                                const char *name, struct err *err)
{
    struct listening l = {.session = session,
                          .printer = &session->printer,
                          .explain_ms = clock_ms() + SILENCE_MS,
                          .mutex = PTHREAD_MUTEX_INITIALIZER};
    struct kvd_client *client;
    struct kvd_error error = {0};
    enum exit_code code = session_kvd(session, &client, err);
    int rc;

    if (code != EXIT_OK) {
        return code;
    }
    l.ended_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    rc = kvd_observe(client, kvd_str(name), on_leader, &l, &l.observer, &error);
    if (rc != 0) {
        close(l.ended_fd);
        return session_kvd_exit_code(err_from_public(err, rc, &error));
    }
    code = await_end(&l, signals, err);
    kvd_observer_close(l.observer);
    close(l.ended_fd);
    return code;
}

static enum exit_code run_listen(struct session *session, const char *name,
                                 struct err *err)
{
    struct signals signals;
    enum exit_code code;
    int rc = signals_open(&signals, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    code = listen_to(session, &signals, name, err);
    signals_close(&signals);
    return code;
}

/* ---- standing ---- */

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct elect_options *options = values;
    struct held_lock_options wanted = {
        .election = true, .name = args[0], .wait_ms = options->tenure.wait_ms};
    enum exit_code code = held_lock_flags_read(&options->tenure, &wanted, err);

    if (code != EXIT_OK) {
        return code;
    }
    if (options->listen && (n_args == 2 || session->child != NULL)) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "--listen cannot be combined with a proposal or a command");
    }
    if (options->listen) {
        return run_listen(session, args[0], err);
    }
    if (n_args == 1) {
        return command_fail(err, EXIT_ARGUMENTS,
                            "missing proposal: use kvctl elect %s PROPOSAL to campaign, "
                            "or kvctl elect --listen %s to observe",
                            args[0], args[0]);
    }
    if (wanted.wait_ms == 0) {
        return command_fail(
            err, EXIT_ARGUMENTS,
            "--wait must be greater than 0 for an election, for example 1s");
    }
    wanted.value = args[1];
    return held_lock_and_hold(session, &options->tenure, &wanted, session->child,
                              held_lock_print, err);
}

const struct command command_elect = {
    .name = "elect",
    .args = "NAME PROPOSAL [-- COMMAND ARGS...]",
    .summary = "campaign in a leader election, or observe it",
    .details =
        "Waits until it is elected leader of NAME, then runs the command. Without\n"
        "a command, it prints its key and proposal and remains leader until it\n"
        "receives a signal. kvctl elect --listen NAME prints the current leader's\n"
        "key and proposal, and again at every change. It reports lost and\n"
        "restored contact with the cluster on stderr.\n\n"
        "The command runs only while kvctl is the leader. If contact with the\n"
        "cluster is lost, kvctl stops the command before the lease can expire, as\n"
        "kvctl lock does, and exits with code 122. The command's environment\n"
        "contains KVD_ELECT_NAME, KVD_ELECT_TOKEN, KVD_ELECT_KEY, KVD_ELECT_LEASE\n"
        "and KVD_FENCE (for kvctl put --fence).\n\n"
        "The command inherits kvctl's cluster unless it names another; see kvctl\n"
        "help contexts.\n\n"
        "Examples:\n"
        "  kvctl elect /locks/app/scheduler \"$(hostname)\" -- ./scheduler\n"
        "  kvctl elect --listen /locks/app/scheduler\n",
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct elect_options),
    .args_min = 1,
    .args_max = 2,
    .takes_child = true,
    .run = run,
};
