/* Input becomes events at once. Commands mark their connection, and the end of the turn
 * writes once to each marked one. As on the loop, a connection whose socket holds
 * STREAM_LOW bytes is neither read nor given more.
 *
 * Only urgent events wake the loop at once. The others, such as the end of a call that
 * has been answered, go with the next urgent one or after LAZY_MS.
 *
 * A worker whose events have waited for STUCK_MS stops writing, so that a member whose
 * loop hangs answers no pings. It keeps reading, so that the loop's next turn knows which
 * calls were canceled meanwhile. */
#include "node/io/io_worker.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "node/io/spliced.h"
#include "wire/framer.h"

#define LAZY_MS      2
#define STUCK_MS     100
#define RECHECK_MS   10         /* whether the loop is still stuck */
#define VISIT_MS     250        /* between looks at recently active connections */
#define IDLE_VISITS  4          /* then a connection's spare memory is freed */
#define URGENT_BYTES (16 * KIB) /* written: the loop may be waiting to write more */

struct io_conn {
    struct io_worker *worker;
    void *near;
    struct stream *stream;       /* NULL: it could not be adopted */
    struct framer *framer;       /* NULL: bytes are passed through */
    struct list marked;          /* in worker->marked */
    struct list active;          /* in worker->active */
    struct io_progress progress; /* not reported yet; backlog: as last reported */
    unsigned n_idle_visits;
    bool named;
    bool loop_paused; /* by IO_PAUSE */
    bool unhandled;   /* IO_HANDLED is outstanding */
    bool paused;      /* the stream */
    bool ended;
    bool end_is_due; /* IO_ENDED must not overtake bytes that may come back */
};

struct io_worker {
    struct io_channel *channel;
    struct env *env;
    const struct io_worker_hooks *hooks;
    void *owner;
    size_t n_conns;
    struct list marked; /* may have output */
    struct list active; /* have recent traffic or a backlog */
    struct framer_sink sink;
    struct buf out; /* of the connection being written */
    struct splices splices;
    bool urgent;           /* an event in the draft is */
    uint64_t published_ms; /* of the oldest event that the loop may not have taken */
    uint64_t wake_ms;      /* for events that are not urgent */
    uint64_t visit_ms;
    uint64_t flush_ms; /* 0, or the next attempt while the loop is stuck */
};

static const struct net_ops *net_of(const struct io_conn *conn)
{
    return conn->worker->env->net->ops;
}

static size_t backlog_of(const struct io_conn *conn)
{
    return conn->stream != NULL ? net_of(conn)->backlog(conn->stream) : 0;
}

/* ---- events ---- */

static void publish(struct io_worker *worker)
{
    struct io_queue *events = &worker->channel->events;
    uint64_t now_ms = env_mono_ms(worker->env);
    size_t waiting;

    if (io_queue_drafted(events) > 0) {
        if (io_queue_publish(events)) {
            worker->published_ms = now_ms;
        }
        worker->wake_ms = worker->urgent ? 0 : u64_min(worker->wake_ms, now_ms + LAZY_MS);
        worker->urgent = false;
    }
    waiting = io_queue_waiting(events);
    if (waiting >= IO_QUEUE_BYTES) {
        worker->wake_ms = UINT64_MAX;
        worker->hooks->await_loop(worker->owner);
    } else if (waiting == 0) {
        worker->wake_ms = UINT64_MAX;
    } else if (now_ms >= worker->wake_ms) {
        worker->wake_ms = UINT64_MAX;
        worker->hooks->wake_loop(worker->owner);
    }
}

static void post(struct io_conn *conn, enum io_event kind, struct slice bytes,
                 bool urgent)
{
    struct io_worker *worker = conn->worker;
    struct io_queue *events = &worker->channel->events;
    struct io_progress progress = conn->progress;
    uint8_t *room = io_queue_add(events, conn->near, kind, sizeof(progress) + bytes.len);

    progress.backlog = backlog_of(conn);
    room = mempcpy(room, &progress, sizeof(progress));
    if (bytes.len > 0) {
        memcpy(room, bytes.ptr, bytes.len);
    }
    worker->urgent |=
        urgent || progress.written >= URGENT_BYTES ||
        (conn->progress.backlog >= STREAM_LOW && progress.backlog < STREAM_LOW);
    conn->progress = (struct io_progress){.backlog = progress.backlog};
    if (io_queue_drafted(events) >= IO_QUEUE_BYTES / 2) {
        publish(worker);
    }
}

/* Posts the framer's records and the progress, if there is anything to report. */
static void report(void *owner)
{
    struct io_conn *conn = owner;
    struct framer_sink *sink = &conn->worker->sink;
    struct slice records = buf_slice(&sink->records);
    const struct io_progress *progress = &conn->progress;

    if (records.len == 0 &&
        progress->written + progress->received + progress->sent == 0 &&
        progress->backlog == backlog_of(conn)) {
        return;
    }
    post(conn, IO_RECORDS, records, sink->urgent);
    if (records.len > 0) {
        explicit_bzero((void *)records.ptr, records.len);
        buf_clear(&sink->records);
    }
    sink->urgent = false;
}

/* ---- input ---- */

static void mark(void *owner)
{
    struct io_conn *conn = owner;

    if (list_empty(&conn->marked)) {
        list_add_tail(&conn->worker->marked, &conn->marked);
    }
}

static void update_reading(struct io_conn *conn)
{
    bool paused = conn->loop_paused || conn->unhandled || backlog_of(conn) >= STREAM_LOW;

    if (paused != conn->paused) {
        conn->paused = paused;
        net_of(conn)->pause(conn->stream, paused);
    }
}

static void feed(struct io_conn *conn, struct slice bytes)
{
    framer_feed(conn->framer, bytes, env_mono_ms(conn->worker->env));
    report(conn);
    mark(conn);
}

static void on_received(void *owner, struct slice bytes)
{
    struct io_conn *conn = owner;

    if (conn->framer != NULL) {
        conn->progress.received += bytes.len;
        feed(conn, bytes);
        return;
    }
    if (!conn->named) {
        const char *name = net_peer_name(conn->worker->env->net, conn->stream);
        const struct net_key *key = net_peer_key(conn->worker->env->net, conn->stream);

        conn->named = true;
        if (key != NULL) {
            post(conn, IO_KEY, slice_of(key, sizeof(*key)), false);
        }
        if (name != NULL) {
            post(conn, IO_NAMED, slice_of(name, strlen(name) + 1), false);
        }
    }
    CHECK(!conn->unhandled);
    conn->unhandled = true;
    update_reading(conn);
    post(conn, IO_BYTES, bytes, true);
}

static void on_ended(void *owner, bool reset)
{
    struct io_conn *conn = owner;

    conn->ended = true;
    conn->end_is_due = !reset && conn->unhandled;
    if (!conn->end_is_due) {
        post(conn, reset ? IO_BROKEN : IO_ENDED, (struct slice){0}, true);
    }
}

static const struct stream_events stream_events = {
    .received = on_received,
    .ended = on_ended,
    .drained = mark,
};

/* ---- output ---- */

/* True if the framer has more. */
static bool write_frames(struct io_conn *conn)
{
    struct io_worker *worker = conn->worker;
    bool more =
        framer_collect(conn->framer, &worker->out, &worker->splices, LIMIT_FLUSH_BYTES);

    /* The loop prepares the next part of a large reply while this one is written. */
    if (worker->sink.urgent &&
        buf_len(&worker->out) + worker->splices.bytes >= STREAM_LOW) {
        report(conn);
        publish(worker);
    }
    conn->progress.sent +=
        spliced_write(worker->env->net, conn->stream, &worker->out, &worker->splices);
    report(conn);
    return more;
}

static bool has_room(const struct io_conn *conn)
{
    return backlog_of(conn) < (conn->ended ? LIMIT_LAST_BYTES : STREAM_LOW);
}

static void flush_conn(struct io_conn *conn)
{
    if (conn->framer != NULL && has_room(conn) && write_frames(conn) && has_room(conn)) {
        mark(conn);
    }
    report(conn);
    update_reading(conn);
    conn->n_idle_visits = 0;
    if (list_empty(&conn->active)) {
        list_add_tail(&conn->worker->active, &conn->active);
    }
}

static void flush_marked(struct io_worker *worker, uint64_t now_ms)
{
    bool is_stuck = io_queue_waiting(&worker->channel->events) > 0 &&
                    now_ms >= worker->published_ms + STUCK_MS;
    struct list batch;

    worker->flush_ms = is_stuck ? now_ms + RECHECK_MS : 0;
    if (is_stuck) {
        return;
    }
    list_init(&batch);
    list_splice_tail(&batch, &worker->marked);
    while (!list_empty(&batch)) {
        struct io_conn *conn = container_of(batch.next, struct io_conn, marked);

        list_del(&conn->marked);
        flush_conn(conn);
    }
}

/* A backlog shrinks without any event, and the loop judges stalled clients by it. */
static void visit_active(struct io_worker *worker)
{
    LIST_FOREACH_SAFE (at, &worker->active) {
        struct io_conn *conn = container_of(at, struct io_conn, active);

        report(conn);
        if (++conn->n_idle_visits == IDLE_VISITS && conn->framer != NULL) {
            framer_trim(conn->framer);
        }
        if (conn->n_idle_visits >= IDLE_VISITS && conn->progress.backlog == 0) {
            list_del(&conn->active);
        }
    }
}

/* ---- commands ---- */

static void open_conn(struct io_worker *worker, struct io_conn *conn,
                      struct slice payload)
{
    struct io_open open;

    memcpy(&open, payload.ptr, sizeof(open));
    conn->worker = worker;
    conn->near = open.near;
    list_init(&conn->marked);
    list_init(&conn->active);
    worker->n_conns++;
    conn->stream = worker->hooks->adopt(worker->owner, open.socket, open.security);
    if (conn->stream != NULL) {
        net_of(conn)->attach(conn->stream, &stream_events, conn);
    } else {
        on_ended(conn, true);
    }
}

/* What the framer can still send goes out, within a limit. */
static void close_conn(struct io_conn *conn, bool abort)
{
    conn->ended = true;
    while (!abort && conn->framer != NULL && has_room(conn) && write_frames(conn)) {
    }
    framer_close(conn->framer);
    if (conn->stream != NULL) {
        net_of(conn)->close(conn->stream, abort);
        conn->stream = NULL;
    }
    post(conn, IO_RELEASED, (struct slice){0}, false);
    list_del(&conn->marked);
    list_del(&conn->active);
    conn->worker->n_conns--;
    free(conn);
}

static void write_run(struct io_conn *conn, struct piece run)
{
    if (conn->framer != NULL) {
        framer_obey(conn->framer, run);
    } else if (conn->stream != NULL) {
        net_of(conn)->write(conn->stream, run.bytes);
        conn->progress.written += run.bytes.len;
    }
}

static void on_command(void *owner, struct io_message message, struct slice payload)
{
    struct io_conn *conn = message.conn;
    struct wire_limits limits;
    struct piece piece;

    /* Records left in the shared sink would go to the wrong connection. */
    CHECK(buf_len(&((struct io_worker *)owner)->sink.records) == 0);
    switch ((enum io_command)message.kind) {
    case IO_OPEN:
        open_conn(owner, conn, payload);
        return;
    case IO_CLOSE:
    case IO_ABORT:
        close_conn(conn, message.kind == IO_ABORT);
        return;
    case IO_WRITE:
        write_run(conn, (struct piece){.bytes = payload});
        break;
    case IO_PIECE:
        memcpy(&piece, payload.ptr, sizeof(piece));
        write_run(conn, piece);
        shared_drop(piece.shared);
        break;
    case IO_PAUSE:
    case IO_RESUME:
        conn->loop_paused = message.kind == IO_PAUSE;
        break;
    case IO_HANDLED:
        conn->unhandled = false;
        if (conn->end_is_due) {
            on_ended(conn, false);
        }
        break;
    case IO_FRAME:
        memcpy(&limits, payload.ptr, sizeof(limits));
        conn->framer = framer_open(&limits, &conn->worker->sink, conn);
        break;
    case IO_UNREAD:
        feed(conn, payload);
        break;
    }
    if (conn->stream != NULL) {
        mark(conn);
    }
}

/* ---- public ---- */

struct io_conn *io_conn_new(void)
{
    return mem_zero(sizeof(struct io_conn));
}

struct io_worker *io_worker_open(struct io_channel *channel, struct env *env,
                                 const struct io_worker_hooks *hooks, void *owner)
{
    struct io_worker *worker = mem_zero(sizeof(*worker));

    worker->channel = channel;
    worker->env = env;
    worker->hooks = hooks;
    worker->owner = owner;
    worker->wake_ms = UINT64_MAX;
    list_init(&worker->marked);
    list_init(&worker->active);
    framer_sink_init(&worker->sink, report);
    buf_init(&worker->out, 2 * LIMIT_FLUSH_BYTES);
    return worker;
}

void io_worker_turn(struct io_worker *worker)
{
    uint64_t now_ms = env_mono_ms(worker->env);

    io_queue_take(&worker->channel->commands, on_command, worker);
    CHECK(buf_len(&worker->sink.records) == 0);
    flush_marked(worker, now_ms);
    if (now_ms >= worker->visit_ms) {
        worker->visit_ms = now_ms + VISIT_MS;
        visit_active(worker);
    }
    publish(worker);
}

uint64_t io_worker_deadline_ms(const struct io_worker *worker)
{
    const struct io_queue *events = &worker->channel->events;
    uint64_t flush_ms = list_empty(&worker->marked) ? UINT64_MAX : worker->flush_ms;
    uint64_t visit_ms = list_empty(&worker->active) ? UINT64_MAX : worker->visit_ms;
    uint64_t wake_ms = io_queue_waiting(events) > 0 ? worker->wake_ms : UINT64_MAX;

    return io_queue_drafted(events) > 0 ? 0
                                        : u64_min(flush_ms, u64_min(visit_ms, wake_ms));
}

void io_worker_close(struct io_worker *worker)
{
    if (worker != NULL) {
        CHECK(worker->n_conns == 0);
        buf_close(&worker->sink.records);
        buf_close(&worker->out);
        free(worker);
    }
}
