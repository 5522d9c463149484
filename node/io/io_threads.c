/* Whoever holds a thread's lock drives its worker. The thread holds it only during a
 * pass, not while it sleeps. To serve inline, the loop takes the lock if it is free and
 * keeps it; the thread then blocks on it. So connections never move, and the loop never
 * waits for a thread, except briefly after the loop itself has stalled. */
#include "node/io/io_threads.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/thread.h"
#include "node/io/io_hub.h"
#include "node/io/io_load.h"
#include "node/io/io_worker.h"
#include "node/os/local_client.h"
#include "node/os/poller_uv.h"

#define AUTO_MAX      4    /* enough to saturate the loop */
#define AUTO_SOCKETS  512  /* with fewer, clients need the descriptors more */
#define PAUSED_MS     1400 /* between turns; just below what node_turn calls a sleep */
#define STALLED_MS    100  /* between turns; matters only if a queue has filled up */
#define CATCH_UP_MS   100  /* after either, the loop waits so long for the threads */
#define CATCH_UP_STEP 200  /* microseconds between attempts */

struct io_thread {
    struct io_threads *all;
    size_t number;
    pthread_t thread;
    bool is_started;
    bool is_held; /* the loop has the lock; only the loop uses this */
    _Atomic uint64_t busy_ns;
    _Atomic uint64_t n_passes;
    _Atomic uint64_t woke_ns; /* when its current pass began; 0: it sleeps */

    pthread_mutex_t lock; /* of everything below */
    bool is_inline;       /* the loop is the driver */
    struct poller_uv *poller;
    struct tls *tls; /* NULL without TLS for clients */
    struct io_worker *worker;
};

struct io_threads {
    struct env *env;
    struct tls *tls;
    struct io_hub *hub;
    bool may_inline;
    bool in_turn;     /* events that are delivered now need another turn */
    bool is_finished; /* no more turns */
    struct io_load load;
    uint64_t inline_ns; /* that the loop has spent driving workers */
    uint64_t turned_ms;
    uint64_t n_tls_reloads;
    uint64_t flush_until_ms;
    _Atomic uint64_t exit_by_ms; /* 0: the threads keep running */
    size_t n;
    struct io_thread items[];
};

/* ---- driving a worker: with its lock ---- */

static struct stream *adopt(void *owner, intptr_t socket, enum net_security security)
{
    struct io_thread *t = owner;
    struct stream *stream = poller_uv_adopt(t->poller, (int)socket);

    return stream != NULL && t->tls != NULL ? tls_adopt(t->tls, security, stream)
                                            : stream;
}

static void wake_loop(void *owner)
{
    struct io_thread *t = owner;

    if (!t->is_inline) {
        poller_uv_wake_loop(t->poller);
    } else if (t->all->in_turn) {
        t->all->env->ops->wake(t->all->env);
    }
}

static void begin_work(struct io_thread *t)
{
    atomic_store(&t->woke_ns, env_mono_ns(poller_uv_env(t->poller)));
}

static void end_work(struct io_thread *t)
{
    uint64_t now_ns = env_mono_ns(poller_uv_env(t->poller));

    atomic_fetch_add(&t->busy_ns, now_ns - atomic_exchange(&t->woke_ns, 0));
}

static void await_loop(void *owner)
{
    struct io_thread *t = owner;

    wake_loop(t);
    if (t->is_inline) {
        io_hub_receive(t->all->hub, t->number);
    } else {
        end_work(t);
        io_queue_await_empty(&io_hub_channel(t->all->hub, t->number)->events);
        begin_work(t);
    }
}

static const struct io_worker_hooks worker_hooks = {adopt, wake_loop, await_loop};

/* Handshakes are slow, so established connections are served before and after them. */
static void run_pass(struct io_thread *t)
{
    poller_uv_run(t->poller);
    io_worker_turn(t->worker);
    if (t->tls != NULL && tls_deadline_ms(t->tls) == 0) {
        tls_tick(t->tls, env_mono_ms(poller_uv_env(t->poller)));
        io_worker_turn(t->worker);
    }
}

static uint64_t deadline_ms(const struct io_thread *t)
{
    return u64_min(
        u64_min(poller_uv_deadline_ms(t->poller), io_worker_deadline_ms(t->worker)),
        t->tls != NULL ? tls_deadline_ms(t->tls) : UINT64_MAX);
}

static void *thread_main(void *arg)
{
    struct io_thread *t = arg;
    struct env *env = poller_uv_env(t->poller);
    char name[16];

    snprintf(name, sizeof(name), "kvd-io-%u", (unsigned)(uint8_t)t->number);
    pthread_setname_np(pthread_self(), name);
    for (;;) {
        uint64_t exit_by_ms, due_ms;
        bool exits;

        pthread_mutex_lock(&t->lock);
        begin_work(t);
        exit_by_ms = atomic_load(&t->all->exit_by_ms); /* set after the last commands */
        run_pass(t);
        atomic_fetch_add(&t->n_passes, 1);
        due_ms = u64_min(deadline_ms(t), exit_by_ms != 0 ? exit_by_ms : UINT64_MAX);
        exits = exit_by_ms != 0 &&
                (poller_uv_flushed(t->poller) || env_mono_ms(env) >= exit_by_ms);
        /* This pass may have consumed the wake-up that announces the exit. */
        due_ms = exit_by_ms != atomic_load(&t->all->exit_by_ms) ? 0 : due_ms;
        end_work(t);
        pthread_mutex_unlock(&t->lock);
        if (exits) {
            return NULL;
        }
        poller_uv_wait(t->poller, due_ms);
    }
}

/* ---- inline service ---- */

static bool try_hold(struct io_thread *t)
{
    if (!t->is_held && pthread_mutex_trylock(&t->lock) == 0) {
        t->is_held = true;
        t->is_inline = true;
        poller_uv_watch(t->poller, true);
        poller_uv_wake(t->poller); /* commands may be waiting */
    }
    return t->is_held;
}

static void release(struct io_thread *t)
{
    if (t->is_held) {
        poller_uv_watch(t->poller, false);
        t->is_inline = false;
        t->is_held = false;
        pthread_mutex_unlock(&t->lock);
        poller_uv_wake(t->poller);
    }
}

static void run_inline(struct io_thread *t, bool reads)
{
    struct io_threads *threads = t->all;
    uint64_t began_ns = env_mono_ns(threads->env);

    if (reads) {
        run_pass(t);
    } else {
        io_worker_turn(t->worker);
    }
    threads->inline_ns += env_mono_ns(threads->env) - began_ns;
    io_hub_receive(threads->hub, t->number);
}

/* A thread reads while the loop stalls, unless its queue fills up or the whole process is
 * paused. */
static bool has_missed_input(const struct io_thread *t, uint64_t gap_ms)
{
    const struct io_queue *events = &io_hub_channel(t->all->hub, t->number)->events;

    return gap_ms >= PAUSED_MS ||
           (gap_ms >= STALLED_MS && io_queue_waiting(events) >= IO_QUEUE_BYTES);
}

/* The member must decide nothing before it has read what arrived meanwhile, such as the
 * end of a lock waiter's connection. libuv stops at a short read, so an end that follows
 * other input takes a second pass. A busy thread rarely leaves its lock free, but makes
 * those passes itself, after the one that it has begun. */
static void catch_up(struct io_thread *t, uint64_t until_ms)
{
    uint64_t enough = atomic_load(&t->n_passes) + 3;

    while (!try_hold(t) && atomic_load(&t->n_passes) < enough &&
           env_mono_ms(t->all->env) < until_ms) {
        io_hub_receive(t->all->hub, t->number);
        usleep(CATCH_UP_STEP);
    }
    for (int pass = 0; t->is_held && pass < 2; pass++) {
        run_inline(t, true);
    }
}

/* Includes the current pass, which may be long. */
static uint64_t busy_ns(const struct io_thread *t, uint64_t now_ns)
{
    uint64_t done_ns = atomic_load(&t->busy_ns);
    uint64_t woke_ns = atomic_load(&t->woke_ns);

    return done_ns + (woke_ns != 0 && woke_ns < now_ns ? now_ns - woke_ns : 0);
}

static void judge_load(struct io_threads *threads, uint64_t now_ns)
{
    const struct io_calls *calls = io_hub_calls(threads->hub);
    struct io_sample sample = {now_ns, threads->inline_ns, calls->n,
                               calls->n_overlapping};

    for (size_t i = 0; i < threads->n; i++) {
        sample.work_ns += busy_ns(&threads->items[i], now_ns);
    }
    sample.work_ns = u64_max(sample.work_ns, threads->load.began.work_ns);
    io_load_judge(&threads->load, sample);
}

/* ---- hooks of the hub ---- */

static void wake_all(struct io_threads *threads)
{
    for (size_t i = 0; i < threads->n; i++) {
        poller_uv_wake(threads->items[i].poller);
    }
}

static intptr_t detach(void *owner, struct stream *stream)
{
    struct io_threads *threads = owner;

    if (poller_uv_lacks_sockets(threads->items[0].poller)) {
        wake_all(threads); /* they end the connections that linger */
    }
    return poller_uv_detach(stream);
}

static bool peer_is_privileged(intptr_t socket)
{
    return local_client_is_privileged((int)socket);
}

static void wake_worker(void *owner, size_t worker)
{
    struct io_thread *t = &((struct io_threads *)owner)->items[worker];

    if (t->is_held) {
        run_inline(t, false);
    } else {
        poller_uv_wake(t->poller);
    }
}

static void disown(void *owner)
{
    poller_uv_disown(((struct io_threads *)owner)->items[0].poller);
}

static const struct io_hub_hooks hub_hooks = {detach, peer_is_privileged, wake_worker,
                                              disown};

/* ---- public ---- */

size_t io_threads_count(const struct config *config, size_t n_cores, size_t n_sockets)
{
    if (config->io_threads != CONFIG_AUTO) {
        return config->io_threads;
    }
    return n_cores <= 2 || n_sockets < AUTO_SOCKETS ? 0 : u64_min(n_cores / 2, AUTO_MAX);
}

static int open_worker(struct io_thread *t, struct env_uv *uv, struct err *err)
{
    int rc = poller_uv_open(&t->poller, uv, err);
    struct env *env;

    if (rc != 0) {
        return rc;
    }
    env = poller_uv_env(t->poller);
    t->tls = t->all->tls != NULL ? tls_follow(t->all->tls, env) : NULL;
    if (t->tls != NULL) {
        env->net = tls_net(t->tls);
    }
    return 0;
}

static int start_thread(struct io_thread *t, struct err *err)
{
    int rc;

    t->worker = io_worker_open(io_hub_channel(t->all->hub, t->number),
                               poller_uv_env(t->poller), &worker_hooks, t);
    rc = thread_start(&t->thread, thread_main, t);
    t->is_started = rc == 0;
    return rc == 0 ? 0 : err_set(err, ERR_IO, "start a thread: %s", strerror(rc));
}

int io_threads_open(struct io_threads **out, size_t n, bool may_inline, struct env_uv *uv,
                    struct tls *tls, struct err *err)
{
    struct io_threads *threads =
        mem_zero(sizeof(*threads) + n * sizeof(threads->items[0]));
    int rc = 0;

    CHECK(n > 0 && n <= CONFIG_IO_THREADS_MAX);
    threads->env = env_uv_env(uv);
    threads->tls = tls;
    threads->may_inline = may_inline;
    threads->turned_ms = env_mono_ms(threads->env);
    for (; rc == 0 && threads->n < n; threads->n++) {
        struct io_thread *t = &threads->items[threads->n];

        t->all = threads;
        t->number = threads->n;
        pthread_mutex_init(&t->lock, NULL);
        rc = open_worker(t, uv, err);
    }
    threads->hub = io_hub_open(env_uv_plain_net(uv), n, &hub_hooks, threads);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = start_thread(&threads->items[i], err);
    }
    if (rc != 0) {
        io_threads_close(threads);
        return err_prefix(err, rc, "--io-threads=%zu", n);
    }
    threads->env->io = threads->hub;
    log_info("io-threads", "serving clients on I/O threads", LOG_UINT("threads", n));
    *out = threads;
    return 0;
}

void io_threads_receive(struct io_threads *threads)
{
    uint64_t now_ns = env_mono_ns(threads->env);
    uint64_t now_ms = now_ns / 1000000;
    uint64_t gap_ms = now_ms - threads->turned_ms;

    threads->in_turn = false;
    threads->turned_ms = now_ms;
    if (threads->tls != NULL && threads->n_tls_reloads != tls_reloads(threads->tls)) {
        threads->n_tls_reloads = tls_reloads(threads->tls);
        wake_all(threads);
    }
    for (size_t i = 0; i < threads->n; i++) {
        if (has_missed_input(&threads->items[i], gap_ms)) {
            catch_up(&threads->items[i], now_ms + CATCH_UP_MS);
        }
    }
    if (threads->may_inline && io_load_is_due(&threads->load, now_ns)) {
        judge_load(threads, now_ns);
    }
    for (size_t i = 0; i < threads->n; i++) {
        struct io_thread *t = &threads->items[i];

        if (!threads->may_inline || threads->load.wants_threads) {
            release(t);
        } else if (try_hold(t) &&
                   (poller_uv_is_ready(t->poller) || deadline_ms(t) <= now_ms)) {
            run_inline(t, true);
        }
        io_hub_receive(threads->hub, i);
    }
    threads->in_turn = true;
}

void io_threads_send(struct io_threads *threads)
{
    if (io_hub_flush(threads->hub, 0)) {
        threads->env->ops->wake(threads->env); /* for events that were delivered inline */
    }
}

uint64_t io_threads_deadline_ms(const struct io_threads *threads)
{
    uint64_t first_ms = UINT64_MAX;

    for (size_t i = 0; i < threads->n; i++) {
        if (threads->items[i].is_held) {
            first_ms = u64_min(first_ms, deadline_ms(&threads->items[i]));
        }
    }
    return first_ms;
}

void io_threads_measure(const struct io_threads *threads, struct metric_threads *out)
{
    out->n_io = threads->n;
    for (size_t i = 0; i < threads->n; i++) {
        out->io_busy_ns[i] = atomic_load(&threads->items[i].busy_ns);
        out->n_active += !threads->items[i].is_held;
    }
}

void io_threads_finish(struct io_threads *threads)
{
    if (threads->is_finished) {
        return;
    }
    threads->is_finished = true;
    threads->flush_until_ms = env_mono_ms(threads->env) + LIMIT_LAST_FLUSH_MS;
    for (size_t i = 0; i < threads->n; i++) {
        release(&threads->items[i]);
    }
}

void io_threads_close(struct io_threads *threads)
{
    if (threads == NULL) {
        return;
    }
    io_threads_finish(threads);
    io_hub_flush(threads->hub, 0);
    atomic_store(&threads->exit_by_ms, threads->flush_until_ms);
    for (size_t i = 0; i < threads->n && threads->items[i].is_started; i++) {
        io_queue_release(&io_hub_channel(threads->hub, i)->events);
        poller_uv_wake(threads->items[i].poller);
    }
    for (size_t i = 0; i < threads->n; i++) {
        struct io_thread *t = &threads->items[i];

        if (t->is_started) {
            pthread_join(t->thread, NULL);
        }
        io_worker_close(t->worker);
        tls_close(t->tls);
        poller_uv_close(t->poller);
        pthread_mutex_destroy(&t->lock);
    }
    io_hub_close(threads->hub);
    threads->env->io = NULL;
    free(threads);
}
