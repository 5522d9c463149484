/* The supervisor runs at most one child, kvd or an unattended kvd join, and serves the
 * status port while kvd does not. It never blocks on the network: a thread makes each
 * decision (supervise_round.h). It outlives every failure of a child, because `exec`
 * cannot enter a container that has exited. An automatic kvd init runs beside that child,
 * as an operator's would. */
#include "cli/setup/supervise.h"

#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/thread.h"
#include "cli/lib/socket.h"
#include "cli/print/fill.h"
#include "cli/setup/container_status.h"
#include "cli/setup/supervise_round.h"
#include "node/offline/setup_exec.h"
#include "node/pki/cert.h"

#define EXIT_USAGE    2
#define TICK_MS       100   /* how soon a lock or a finished round is noticed */
#define WAITING_MS    1000  /* between rounds */
#define RUNNING_MS    10000 /* likewise, while kvd runs */
#define HOLD_MS       5000  /* before the first start, for silent containers */
#define WARY_MS       60000 /* after that, they are still asked every WAITING_MS */
#define WARN_MS       60000 /* between warnings of a second cluster */
#define RESTART_MS    2000
#define JOIN_PAUSE_MS 60000 /* at most; each attempt stores an invitation for a day */
#define INIT_PAUSE_MS 5000  /* between automatic runs of kvd init */
#define KILL_MS       60000 /* after SIGTERM */

struct supervisor {
    struct container container;
    const char *server;
    struct status_server status;
    struct err reason; /* why kvd is not running */
    bool cannot_listen;
    int64_t warn_ms; /* when a second cluster is logged again */
    pid_t child;     /* 0: none */
    bool child_is_kvd;
    int64_t kill_ms; /* 0: the child was not asked to stop */
    int64_t join_pause_ms;
    pid_t init;      /* an automatic kvd init; 0: none */
    int64_t init_ms; /* the earliest time for the next one */
    bool has_bad_settings;
    bool is_ending;
    int exit_code;
    int64_t round_ms; /* when the next one begins */
    int64_t hold_ms;  /* when the wait for silent containers ends; 0 before any round */
    bool has_round;
    pthread_t thread;
    atomic_bool round_is_done;
    struct supervise_round round;
};

static const char help[] =
    "kvd supervise: run a member as the first process of a container\n\n"
    "Usage: kvd supervise\n\n"
    "Runs and restarts the member on the container's volume. With an empty\n"
    "volume, it joins the cluster of the other containers, in place of a lost\n"
    "member with its name and address. It creates a cluster only with\n"
    "KVD_AUTO_INIT. It never recovers one, and never moves data: a removed\n"
    "member is stopped and keeps its files.\n\n"
    "While it waits, it logs the command to run through exec: kvd init, kvd init\n"
    "--from-survivor, kvd init --from, or kvd join without a token. The client\n"
    "port plus 2 serves /livez and /readyz at all times, and must be reachable\n"
    "from the other containers, as must the next port, on which a running kvd\n"
    "init reports itself. SIGTERM stops the member and then this process.\n\n"
    "Other KVD_* variables are options of the member. For kvctl to act as the\n"
    "administrator, set KVCTL_CONTEXTS_FILE to contexts.json in KVD_JOIN_DIR.\n\n"
    "Environment:\n"
    "  KVD_JOIN_ADDRESSES    comma-separated HOST[:PORT] of all containers\n"
    "  KVD_JOIN_ADDRESS      this container's entry (default: by its host name)\n"
    "  KVD_JOIN_SECRET_FILE  shared secret of at least 32 random bytes, which\n"
    "                        grants full access; created if it is missing\n"
    "  KVD_JOIN_DIR          the member's directory (default: /var/lib/kvd/member)\n"
    "  KVD_NAME              the member's name (default: its first DNS label)\n"
    "  KVD_AUTO_INIT         true: the first container of the list runs kvd init\n"
    "                        whenever all prove that they have no data or backups\n\n"
    "KVD_JOIN_ADDRESSES_FILE and KVD_AUTO_INIT_FILE name files that override those\n"
    "two variables. A change to such a file needs no restart.\n";

static void set_reason(struct supervisor *s, const struct err *reason)
{
    if (strcmp(s->reason.text, reason->text) != 0) {
        s->reason = *reason;
        log_warn("container-waits", reason->text);
    }
}

/* ---- the child ---- */

/* kvd would warn of the supervisor's variables. It would also refuse to start while the
 * image's default directory has the data from which its member was restored. The caller
 * frees the array. */
static char **environment_for_kvd(char *metrics)
{
    size_t n = 0;
    char **list;

    while (environ[n] != NULL) {
        n++;
    }
    list = (char **)mem_zero((n + 2) * sizeof(*list));
    n = 0;
    for (char **entry = environ; *entry != NULL; entry++) {
        if (strncmp(*entry, "KVD_JOIN_ADDRESS", 16) != 0 &&
            strncmp(*entry, "KVD_AUTO_INIT", 13) != 0 &&
            strncmp(*entry, "KVD_JOIN_DIR=", 13) != 0 &&
            strncmp(*entry, "KVD_DEFAULT_DATA_DIR=", 21) != 0) {
            list[n++] = *entry;
        }
    }
    list[n] = metrics; /* the first value of a variable counts */
    return list;
}

/* Returns 0 after a failure. */
static pid_t spawn(const char *path, const char *const *argv, char **environment,
                   int input)
{
    pid_t parent = getpid();
    pid_t pid = fork();

    if (pid == 0) {
        /* Outside a container, nothing else ends the child of a killed supervisor. */
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
            dup2(input, STDIN_FILENO) == STDIN_FILENO) {
            execve(path, (char *const *)argv, environment);
        }
        _exit(127);
    }
    return pid > 0 ? pid : 0;
}

static void start_kvd(struct supervisor *s)
{
    const struct container *c = &s->container;
    char *config, *address, *metrics, **environment;

    if (container_is_locked(c, LOCK_PAUSE) || !container_lock(c, LOCK_MEMBER, false)) {
        return;
    }
    config = mem_printf("%s/kvd.yaml", c->dir);
    address = container_host_port(c->status_host, c->own.status_port);
    metrics = mem_printf("KVD_LISTEN_METRICS_URLS=http://%s", address);
    environment = environment_for_kvd(metrics);
    status_server_close(&s->status);
    s->child =
        spawn(s->server, (const char *[]){s->server, "--config-file", config, NULL},
              environment, STDIN_FILENO);
    s->child_is_kvd = true;
    if (s->child == 0) {
        container_unlock(c, LOCK_MEMBER);
    }
    free((void *)environment);
    free(metrics);
    free(address);
    free(config);
}

/* A pipe holds the whole token. */
static void start_join(struct supervisor *s)
{
    const char *argv[] = {"kvctl", SETUP_ARGUMENT, s->server, SUPERVISE_JOIN, "-", NULL};
    char *token = token_format(&s->round.token);
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) == 0) {
        (void)!write(ends[1], token, strlen(token));
        close(ends[1]);
        s->child = spawn("/proc/self/exe", argv, environ, ends[0]);
        s->child_is_kvd = false;
        close(ends[0]);
    }
    cert_text_free(token);
}

static void start_init(struct supervisor *s)
{
    const char *argv[] = {"kvctl", SETUP_ARGUMENT, s->server, SUPERVISE_INIT, NULL};

    if (s->init == 0 && clock_ms() >= s->init_ms) {
        log_warn("container-init", "creating an empty cluster with a new CA");
        s->init = spawn("/proc/self/exe", argv, environ, STDIN_FILENO);
    }
}

static void stop_child(struct supervisor *s)
{
    if (s->child != 0 && s->kill_ms == 0) {
        kill(s->child, SIGTERM);
        s->kill_ms = clock_after(KILL_MS);
    }
}

static void on_kvd_exit(struct supervisor *s, int code)
{
    bool was_asked = s->kill_ms != 0;

    if (!was_asked && code != 0) {
        container_count_failure(&s->container);
        log_error("member-exited", "kvd has failed, and will be restarted",
                  LOG_INT("code", code));
    }
    container_unlock(&s->container, LOCK_MEMBER);
    err_set(&s->reason, ERR_BUSY, "kvd has exited with code %d", code);
    s->exit_code = was_asked && code != 128 + SIGTERM ? code : EXIT_SUCCESS;
    s->round_ms = clock_after(was_asked ? 0 : RESTART_MS);
}

static void on_join_exit(struct supervisor *s, int code)
{
    s->join_pause_ms =
        code == 0 ? 0 : i64_min(i64_max(2 * s->join_pause_ms, WAITING_MS), JOIN_PAUSE_MS);
    s->round_ms = clock_after(s->join_pause_ms);
    if (code != 0) {
        err_set(&s->reason, ERR_BUSY,
                "joining has failed, and will be retried; see the log");
    }
}

/* As process 1, it also inherits the orphans of commands that `exec` started. */
static void reap(struct supervisor *s)
{
    int status;

    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        int code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);

        if (pid == s->child) {
            s->child = 0;
            (s->child_is_kvd ? on_kvd_exit : on_join_exit)(s, code);
            s->kill_ms = 0;
        } else if (pid == s->init) {
            s->init = 0;
            s->init_ms = clock_after(INIT_PAUSE_MS);
        }
    }
}

/* ---- the rounds ---- */

static void *run_round(void *argument)
{
    struct supervisor *s = argument;

    supervise_round_run(&s->container, &s->round);
    atomic_store(&s->round_is_done, true);
    return NULL;
}

/* A new container's network can be seconds late. Meanwhile, members that a recovery has
 * dropped must not resume their cluster before they can ask the recovered member, which
 * therefore does not wait. */
static bool holds_back(struct supervisor *s)
{
    const struct supervise_round *round = &s->round;
    bool is_unsure = round->duty == DUTY_RUN && round->has_silent && !round->has_quorum &&
                     !round->is_alone;

    if (s->hold_ms == 0) {
        s->hold_ms = clock_after(HOLD_MS);
    }
    if (!is_unsure) {
        s->hold_ms = i64_min(s->hold_ms, clock_ms());
    }
    return clock_ms() < s->hold_ms;
}

static int64_t pause_ms(const struct supervisor *s)
{
    bool is_wary = s->round.has_silent && clock_ms() < s->hold_ms + WARY_MS;

    return s->child == 0 || is_wary ? WAITING_MS : RUNNING_MS;
}

/* A child starts only here, between rounds, so a round never stops a newer member. */
static void end_round(struct supervisor *s)
{
    enum container_duty duty = s->round.duty;
    bool is_outdated = s->round_ms != INT64_MAX; /* kvd has exited meanwhile */

    pthread_join(s->thread, NULL);
    s->has_round = false;
    if (is_outdated) {
        return;
    }
    if (holds_back(s)) {
        duty = WAIT_FOR_RESPONSE;
        err_set(&s->round.reason, ERR_BUSY,
                "the member starts in a few seconds; a container that does not respond "
                "may know that it was removed");
    } else if (s->round.has_rival && clock_ms() >= s->warn_ms) {
        s->warn_ms = clock_after(WARN_MS);
        log_error("second-cluster", s->round.reason.text);
    }
    if (duty != DUTY_RUN) {
        set_reason(s, &s->round.reason);
    }
    if (duty == WAIT_AS_FORMER) {
        stop_child(s);
    } else if (duty == DUTY_RUN && s->child == 0) {
        start_kvd(s);
    } else if (duty == DUTY_JOIN && s->child == 0) {
        start_join(s);
    } else if (s->round.may_init && s->child == 0) {
        start_init(s);
    }
    explicit_bzero(&s->round.token, sizeof(s->round.token));
    if (s->child == 0 || s->child_is_kvd) {
        s->round_ms = clock_after(pause_ms(s));
    }
}

/* Only between rounds, whose thread reads the settings. */
static void refresh_settings(struct supervisor *s)
{
    struct err err;
    bool failed = container_refresh(&s->container, &err) != 0;

    if (failed && !s->has_bad_settings) {
        log_warn("container-settings-invalid", "keeping the previous addresses",
                 LOG_TEXT("error", err.text));
    }
    s->has_bad_settings = failed;
}

static void advance(struct supervisor *s)
{
    if (s->has_round && atomic_load(&s->round_is_done)) {
        end_round(s);
    } else if (!s->has_round && clock_ms() >= s->round_ms) {
        refresh_settings(s);
        atomic_store(&s->round_is_done, false);
        s->round.is_stopped = s->child == 0;
        s->has_round = thread_start(&s->thread, run_round, s) == 0;
        s->round_ms = s->has_round ? INT64_MAX : clock_after(WAITING_MS);
    }
}

/* ---- the process ---- */

static void listen_unless_kvd_does(struct supervisor *s)
{
    struct err err;

    if (s->status.listener < 0 && (s->child == 0 || !s->child_is_kvd)) {
        bool failed = status_server_open(&s->status, &s->container, &err) != 0;

        if (failed && !s->cannot_listen) {
            log_warn("container-waits", err.text);
        }
        s->cannot_listen = failed;
    }
}

static void read_signals(struct supervisor *s, int fd)
{
    struct signalfd_siginfo received;

    while (read(fd, &received, sizeof(received)) == sizeof(received)) {
        if (received.ssi_signo == SIGTERM || received.ssi_signo == SIGINT) {
            s->exit_code = s->is_ending ? s->exit_code : EXIT_SUCCESS;
            s->is_ending = true;
        } else if (received.ssi_signo == SIGHUP && s->child != 0 && s->child_is_kvd) {
            kill(s->child, SIGHUP);
        }
    }
}

static void run(struct supervisor *s, int signals)
{
    while (!s->is_ending || s->child != 0) {
        struct pollfd fds[STATUS_FDS + 1];

        listen_unless_kvd_does(s);
        status_server_watch(&s->status, fds);
        fds[STATUS_FDS] = (struct pollfd){.fd = signals, .events = POLLIN};
        poll(fds, ARRAY_LEN(fds), TICK_MS);
        status_server_serve(&s->status, fds, &s->container, s->reason.text);
        read_signals(s, signals);
        reap(s);
        if (s->is_ending || container_is_locked(&s->container, LOCK_PAUSE)) {
            stop_child(s);
        }
        if (s->child != 0 && s->kill_ms != 0 && clock_ms() >= s->kill_ms) {
            kill(s->child, SIGKILL);
        }
        if (!s->is_ending) {
            advance(s);
        }
    }
}

/* Process 1 receives only the signals that it blocks or handles. Children unblock them.
 */
static int open_signals(void)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP, SIGCHLD, SIGPIPE};
    sigset_t set;
    int fd;

    sigemptyset(&set);
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++) {
        sigaddset(&set, numbers[i]);
    }
    sigprocmask(SIG_BLOCK, &set, NULL);
    fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    CHECK(fd >= 0);
    return fd;
}

int supervise_main(const char **words, size_t n)
{
    static struct supervisor s = {.reason.text = "starting"};
    const char *format = getenv("KVD_LOG_FORMAT");
    struct err err;
    int signals;
    int rc;

    if (n == 3 && (strcmp(words[2], "--help") == 0 || strcmp(words[2], "-h") == 0)) {
        fill_text(stdout, help);
        return EXIT_SUCCESS;
    }
    log_setup(LOG_INFO,
              format != NULL && strcmp(format, "console") == 0 ? LOG_CONSOLE : LOG_JSON);
    signals = open_signals();
    rc = n > 2 ? err_set(&err, ERR_INVALID,
                         "expected no arguments; pass options as KVD_* variables")
               : container_open(&s.container, &err);
    /* A command that has waited for the lock needs the secret at once. */
    if (rc == 0) {
        supervise_round_create_secret(s.container.secret_file);
    }
    if (rc == 0 && !container_lock(&s.container, LOCK_SUPERVISOR, false)) {
        rc = err_set(&err, ERR_BUSY,
                     "cannot lock %s: another kvd supervise uses it, or its file system "
                     "has no locks; give each container a volume of its own",
                     s.container.dir);
    }
    if (rc != 0) {
        fprintf(stderr, "kvd supervise: %s\n", err.text);
        return rc == ERR_INVALID ? EXIT_USAGE : EXIT_FAILURE;
    }
    s.server = words[0];
    status_server_init(&s.status);
    run(&s, signals);
    _exit(s.exit_code); /* a round may still be using OpenSSL, whose cleanup would race */
}
