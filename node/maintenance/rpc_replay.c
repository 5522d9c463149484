/* History/Replay: streams an earlier state that a separate process restores from the
 * backups (docs/adr/0042-online-restore.md).
 *
 * The event loop only forwards that process's messages, a limited amount at a time and
 * only while the client reads them. However the call ends, a worker kills the process and
 * removes its files. The next replay cannot start before that. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/log.h"
#include "base/log_targets.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/backup/replay_link.h"
#include "node/datadir/discard.h"
#include "node/metrics/process.h"
#include "node/node_parts.h"
#include "node/os/cgroup.h"
#include "node/os/spawn.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"

#define STEP_PACKETS 4 /* in one iteration of the event loop */
#define PAUSE_MAX_MS 32
#define RESERVE_MS   500  /* between two updates of the reserve */
#define EXIT_MS      3000 /* for a killed process; a hung mount can delay it for good */

struct replay {
    struct node *node;
    struct call *call; /* NULL: it has ended */
    struct env_job job;
    bool starting; /* the job owns the next five fields */
    struct replay_setup setup;
    pid_t pid; /* 0: none */
    int link;
    int result;
    struct err err;
    struct buf message; /* its fragments so far */
    uint64_t began_ms;
    uint64_t heard_ms;
    uint64_t reserve_ms; /* when the next update is due */
    uint64_t pause_ms;
};

/* ---- the end of the process ---- */

static void run_stop(struct env_job *job)
{
    struct replay *replay = container_of(job, struct replay, job);
    char *path = mem_printf("%s/" DATADIR_REPLAY, replay->setup.data_dir);

    for (int ms = 0; ms < EXIT_MS && waitpid(replay->pid, NULL, WNOHANG) == 0; ms += 5) {
        poll(NULL, 0, 5);
    }
    discard_files(replay->node->env->disk, path);
    free(path);
}

static void on_stopped(struct env_job *job)
{
    struct replay *replay = container_of(job, struct replay, job);

    replay->node->replay = NULL;
    buf_close(&replay->message);
    free(replay);
}

static void stop(struct replay *replay)
{
    if (replay->pid == 0) {
        on_stopped(&replay->job);
        return;
    }
    kill(-replay->pid, SIGKILL);
    close(replay->link);
    close(replay->result);
    replay->job = (struct env_job){.run = run_stop, .done = on_stopped};
    env_submit(replay->node->env, ENV_LANE_BULK, &replay->job);
}

static void on_close(struct call *call)
{
    struct replay *replay = call->owner;

    call->owner = NULL;
    replay->call = NULL;
    if (!replay->starting) {
        stop(replay);
    }
}

/* ---- forwarding ---- */

static void fail(struct replay *replay, const struct err *why)
{
    const struct err err = *why; /* the replay may be freed with the call */

    log_warn("replay-failed", "cannot read an earlier state from the backups",
             LOG_TEXT("client", conn_address(replay->call->conn)),
             LOG_TEXT("why", err.text));
    call_fail_text(replay->call,
                   err.code == ERR_NOT_FOUND ? GRPC_OUT_OF_RANGE
                   : err.code == ERR_FULL    ? GRPC_RESOURCE_EXHAUSTED
                                             : GRPC_FAILED_PRECONDITION,
                   err.text);
}

static void end_call(struct replay *replay, uint64_t now_ms)
{
    struct err result;

    if (read(replay->result, &result, sizeof(result)) != sizeof(result)) {
        err_set(&result, ERR_IO,
                "the replay process was killed, possibly for lack of memory");
    }
    if (result.code != 0) {
        fail(replay, &result);
        return;
    }
    log_info("replay-sent", "sent an earlier state from the backups to a client",
             LOG_TEXT("client", conn_address(replay->call->conn)),
             LOG_UINT("ms", now_ms - replay->began_ms));
    call_finish(replay->call);
}

/* Returns 1 for a packet, 0 if there is none yet, or -1 if the call has ended. */
static int forward_packet(struct replay *replay, uint64_t now_ms)
{
    uint8_t kind = REPLAY_MORE;
    struct iovec parts[] = {
        {&kind, 1}, {buf_reserve(&replay->message, REPLAY_FRAGMENT), REPLAY_FRAGMENT}};
    struct msghdr packet = {.msg_iov = parts, .msg_iovlen = ARRAY_LEN(parts)};
    ssize_t n = recvmsg(replay->link, &packet, MSG_DONTWAIT);
    struct slice message;
    uint8_t *space;

    /* ECONNRESET precedes the last packets if the process left a reserve unread. */
    if (n < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNRESET)) {
        return 0;
    }
    if (n <= 0) {
        end_call(replay, now_ms);
        return -1;
    }
    buf_commit(&replay->message, (size_t)n - 1);
    replay->heard_ms = now_ms;
    if (kind == REPLAY_MORE) {
        return 1;
    }
    message = buf_slice(&replay->message);
    space = call_send_begin(replay->call, message.len);
    if (space == NULL) {
        return -1;
    }
    memcpy(space, message.ptr, message.len);
    buf_clear(&replay->message);
    return 1;
}

static void step(struct call *call)
{
    struct replay *replay = call->owner;
    uint64_t now_ms = env_mono_ms(call->node->env);
    int rc = 1;

    if (now_ms >= replay->reserve_ms) {
        const struct backup_reserve reserve = backups_reserve(call->node);

        send(replay->link, &reserve, sizeof(reserve), MSG_DONTWAIT | MSG_NOSIGNAL);
        replay->reserve_ms = now_ms + RESERVE_MS;
    }
    if (!call_takes_more(call)) {
        call_resume_when_writable(call, step);
        return;
    }
    for (int i = 0; rc == 1 && i < STEP_PACKETS; i++) {
        rc = forward_packet(replay, now_ms);
    }
    if (rc < 0) {
        return;
    }
    if (now_ms >= replay->heard_ms + REPLAY_STALL_MS) {
        err_set(&replay->err, ERR_TIMEOUT,
                "the replay makes no progress: is %s or --backup-pipe-back hanging?",
                replay->setup.dir);
        fail(replay, &replay->err);
        return;
    }
    replay->pause_ms =
        replay->heard_ms == now_ms ? 1 : u64_min(2 * replay->pause_ms, PAUSE_MAX_MS);
    call_pause(call, replay->pause_ms, step);
}

/* ---- the start of the process ---- */

/* The process shares the member's machine and cgroup. A ulimit applies to each process
 * separately. */
static uint64_t spare_memory(void)
{
    uint64_t limit =
        u64_min(cgroup_memory_bytes("/proc/self/cgroup", "/sys/fs/cgroup"),
                (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE));
    struct process_facts facts;

    process_read(&facts);
    return (limit - u64_min(facts.resident_bytes, limit)) / 4 * 3;
}

/* Returns 0 or an errno. The setup fits into the socket's buffer. */
static int spawn(struct replay *replay, const int link[2], int result)
{
    static const char *const argv[] = {REPLAY_PROCESS, NULL};
    const struct spawn_redirect redirects[] = {{STDERR_FILENO, log_targets_stream()},
                                               {REPLAY_LINK, link[1]},
                                               {REPLAY_RESULT, result}};
    const struct spawn_options options = {
        .redirects = redirects, .n_redirects = ARRAY_LEN(redirects), .own_group = true};

    replay->setup.memory_bytes = spare_memory();
    if (send(link[0], &replay->setup, sizeof(replay->setup), MSG_DONTWAIT) < 0) {
        return errno;
    }
    return spawn_process(&replay->pid, "/proc/self/exe", argv, &options);
}

static void run_start(struct env_job *job)
{
    struct replay *replay = container_of(job, struct replay, job);
    int link[2] = {-1, -1};
    int result[2] = {-1, -1};
    int rc;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, link) != 0 ||
        pipe2(result, O_CLOEXEC | O_NONBLOCK) != 0) {
        rc = errno;
    } else {
        rc = spawn(replay, link, result[1]);
    }
    for (int end = rc == 0 ? 1 : 0; end < 2; end++) {
        if (link[end] >= 0) {
            close(link[end]);
        }
        if (result[end] >= 0) {
            close(result[end]);
        }
    }
    replay->link = link[0];
    replay->result = result[0];
    if (rc != 0) {
        replay->pid = 0;
        err_set(&replay->err, ERR_IO, "start the replay process: %s", strerror(rc));
    }
}

static void on_started(struct env_job *job)
{
    struct replay *replay = container_of(job, struct replay, job);

    replay->starting = false;
    if (replay->call == NULL) {
        stop(replay);
    } else if (replay->pid == 0) {
        fail(replay, &replay->err);
    } else {
        call_pause(replay->call, replay->pause_ms, step);
    }
}

static void copy_key(struct replay_key *to, ProtobufCBinaryData key)
{
    to->len = key.len;
    if (key.len > 0) {
        memcpy(to->bytes, key.data, key.len);
    }
}

static void write_setup(const struct call *call, struct replay_setup *setup)
{
    const Kvd__V1__ReplayRequest *request = (const Kvd__V1__ReplayRequest *)call->request;
    const struct node *node = call->node;
    const struct config *config = node->config;

    snprintf(setup->dir, sizeof(setup->dir), "%s", config->backup_dir);
    snprintf(setup->data_dir, sizeof(setup->data_dir), "%s", node->dir.path);
    snprintf(setup->pipe_back, sizeof(setup->pipe_back), "%s",
             config->backup_pipe_back != NULL ? config->backup_pipe_back : "");
    copy_key(&setup->key, request->key);
    copy_key(&setup->range_end, request->range_end);
    setup->revision = request->revision;
    setup->at_ms = request->at_ms;
    setup->cluster = node->members.cluster_id;
    setup->index = kv_applied_index(node->kv);
    setup->timelines = *kv_timelines(node->kv);
    setup->reserve = backups_reserve(node);
    setup->log_format = config->log_format;
}

/* A client that has stopped reading must not keep others out. */
static void start_if_idle(struct call *call)
{
    static const struct call_events events = {.on_close = on_close};
    struct node *node = call->node;
    struct replay *replay = node->replay;
    uint64_t now_ms = env_mono_ms(node->env);

    if (replay != NULL && replay->call != NULL &&
        now_ms < replay->heard_ms + REPLAY_STALL_MS) {
        call_fail_text(
            call, GRPC_FAILED_PRECONDITION,
            "another client is reading this member's backups; try again later");
        return;
    }
    if (replay != NULL) {
        if (replay->call != NULL) {
            call_fail_text(replay->call, GRPC_DEADLINE_EXCEEDED,
                           "the client stopped reading");
        }
        call_pause(call, PAUSE_MAX_MS, start_if_idle);
        return;
    }
    replay = node->replay = mem_zero(sizeof(*replay));
    replay->node = node;
    replay->call = call;
    replay->message = BUF_INIT(LIMIT_RESPONSE_BYTES);
    replay->began_ms = replay->heard_ms = now_ms;
    replay->pause_ms = 1;
    write_setup(call, &replay->setup);
    call->owner = replay;
    call->events = &events;
    replay->starting = true;
    replay->job = (struct env_job){.run = run_start, .done = on_started};
    env_submit(node->env, ENV_LANE_WORK, &replay->job);
}

/* After the read index, the member's timelines are those of the running cluster. */
static void check_target(struct call *call)
{
    const Kvd__V1__ReplayRequest *request = (const Kvd__V1__ReplayRequest *)call->request;

    if (request->revision > kv_revision(call->node->kv) ||
        request->at_ms > env_wall_ms(call->node->env)) {
        call_fail(call, API_FUTURE_REV);
    } else {
        start_if_idle(call);
    }
}

void rpc_replay(struct call *call)
{
    const Kvd__V1__ReplayRequest *request = (const Kvd__V1__ReplayRequest *)call->request;

    if (request->key.len == 0) {
        call_fail(call, API_EMPTY_KEY);
    } else if (request->key.len > REPLAY_KEY_MAX ||
               request->range_end.len > REPLAY_KEY_MAX) {
        call_fail_text(call, GRPC_INVALID_ARGUMENT,
                       "key and range_end must not be longer than 16 KiB");
    } else if (request->revision < 0 || request->at_ms < 0 ||
               (request->revision == 0) == (request->at_ms == 0)) {
        call_fail_text(call, GRPC_INVALID_ARGUMENT,
                       "set either revision or at_ms to a positive number");
    } else if (call->node->config->backup_dir == NULL) {
        call_fail_text(call, GRPC_FAILED_PRECONDITION, "this member has no --backup-dir");
    } else {
        call_read_index(call, check_target);
    }
}
