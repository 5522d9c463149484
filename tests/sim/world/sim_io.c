#include "tests/sim/world/sim_io.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "tests/sim/world/sim_net.h"

#define PAUSED        (1400 * SIM_MS) /* as in node/io/io_threads.c */
#define SWITCH_CHANCE 2000            /* per million turns, to or from inline */
#define LONG_CHANCE   5000            /* of a delay like a preemption's */
#define LONG_DELAY    (10 * SIM_MS)

static uint64_t now_of(const struct sim_io *io)
{
    return sim_world_now(sim_host_world(io->host));
}

static uint64_t after_delay(struct sim_io *io)
{
    uint64_t max = sim_rng_chance(&io->rng, LONG_CHANCE) ? LONG_DELAY : io->delay_max;

    return now_of(io) + sim_rng_between(&io->rng, 0, max);
}

static size_t number_of(const struct sim_io_worker *w)
{
    return (size_t)(w - w->io->workers);
}

/* ---- a worker's turns ---- */

static void on_due(void *owner, uint64_t time);

static void run_at(struct sim_io_worker *w, uint64_t time)
{
    if (time < w->due) {
        w->due = time;
        sim_world_at(sim_host_world(w->io->host), time, on_due, w, time);
    }
}

static void schedule(struct sim_io_worker *w)
{
    uint64_t deadline_ms = io_worker_deadline_ms(w->worker);
    uint64_t now_ms = env_mono_ms(sim_host_env(w->io->host));

    if (deadline_ms <= now_ms && w->due > now_of(w->io) + LONG_DELAY) {
        run_at(w, after_delay(w->io));
    } else if (deadline_ms > now_ms && deadline_ms != UINT64_MAX &&
               w->due > now_of(w->io) + (deadline_ms - now_ms + 2) * SIM_MS) {
        run_at(w, now_of(w->io) + (deadline_ms - now_ms + 1) * SIM_MS);
    }
}

static void on_due(void *owner, uint64_t time)
{
    struct sim_io_worker *w = owner;

    if (w->io->hub == NULL || time != w->due) {
        return;
    }
    w->due = UINT64_MAX;
    if (sim_host_frozen(w->io->host)) {
        run_at(w, sim_host_thaw(w->io->host));
        return;
    }
    io_worker_turn(w->worker);
    schedule(w);
}

static void run_inline(struct sim_io_worker *w)
{
    io_worker_turn(w->worker);
    io_hub_receive(w->io->hub, number_of(w));
}

/* ---- hooks ---- */

/* The simulated net forgets an end that nobody could be told about. */
static intptr_t detach(void *owner, struct stream *stream)
{
    static const struct stream_events nobody = {0};
    const struct net_ops *net = sim_host_env(((struct sim_io *)owner)->host)->net->ops;

    net->pause(stream, true);
    net->attach(stream, &nobody, NULL);
    return (intptr_t)stream;
}

static struct stream *adopt(void *owner, intptr_t socket, enum net_security security)
{
    struct sim_io_worker *w = owner;
    struct stream *stream =
        (struct stream *)socket; /* NOLINT(performance-no-int-to-ptr) */

    sim_host_env(w->io->host)->net->ops->pause(stream, false);
    return stream;
}

static void wake_worker(void *owner, size_t number)
{
    struct sim_io_worker *w = &((struct sim_io *)owner)->workers[number];

    if (w->is_inline) {
        run_inline(w);
    } else {
        run_at(w, after_delay(w->io));
    }
}

static void on_visible(void *owner, uint64_t number)
{
    struct sim_io_worker *w = owner;

    if (w->io->hub != NULL) {
        w->is_visible = true;
        sim_host_wake(w->io->host);
    }
}

static void wake_loop(void *owner)
{
    struct sim_io_worker *w = owner;

    if (w->is_inline) {
        on_visible(w, 0);
    } else {
        sim_world_at(sim_host_world(w->io->host), after_delay(w->io), on_visible, w, 0);
    }
}

/* Nothing can block here, so the loop takes the events at once. */
static void await_loop(void *owner)
{
    struct sim_io_worker *w = owner;

    io_hub_receive(w->io->hub, number_of(w));
    sim_host_wake(w->io->host);
}

static const struct io_hub_hooks hub_hooks = {detach, NULL, wake_worker};
static const struct io_worker_hooks worker_hooks = {adopt, wake_loop, await_loop};

/* ---- public ---- */

void sim_io_open(struct sim_io *io, struct sim_host *host, struct sim_rng rng)
{
    static const uint64_t delays[] = {10 * SIM_US, 200 * SIM_US, 2 * SIM_MS};
    struct env *env = sim_host_env(host);

    *io = (struct sim_io){.host = host, .rng = rng};
    io->delay_max = delays[sim_rng_between(&io->rng, 0, ARRAY_LEN(delays) - 1)];
    io->turned = now_of(io);
    io->hub = io_hub_open(env->net, SIM_IO_WORKERS, &hub_hooks, io);
    env->io = io->hub;
    for (size_t i = 0; i < SIM_IO_WORKERS; i++) {
        struct sim_io_worker *w = &io->workers[i];

        *w = (struct sim_io_worker){.io = io, .due = UINT64_MAX};
        w->worker = io_worker_open(io_hub_channel(io->hub, i), env, &worker_hooks, w);
    }
}

void sim_io_receive(struct sim_io *io)
{
    if (io->hub == NULL) {
        return;
    }
    io->n_catching_up -= io->n_catching_up > 0;
    if (now_of(io) - io->turned >= PAUSED) {
        io->n_catching_up = 2; /* see sim_host_freeze */
    }
    io->turned = now_of(io);
    for (size_t i = 0; i < SIM_IO_WORKERS; i++) {
        struct sim_io_worker *w = &io->workers[i];

        w->is_inline ^= sim_rng_chance(&io->rng, SWITCH_CHANCE);
        if (w->is_inline || io->n_catching_up > 0) {
            run_inline(w);
        } else if (w->is_visible || sim_rng_chance(&io->rng, 250000)) {
            io_hub_receive(io->hub, i);
        }
        w->is_visible = false;
    }
}

/* Input wakes the host, so this also schedules the workers that have received some. */
void sim_io_send(struct sim_io *io)
{
    if (io->hub == NULL) {
        return;
    }
    if (io_hub_flush(io->hub, 0)) {
        sim_host_wake(io->host);
    }
    for (size_t i = 0; i < SIM_IO_WORKERS; i++) {
        schedule(&io->workers[i]);
    }
}

void sim_io_finish(struct sim_io *io)
{
    if (io->hub == NULL) {
        return;
    }
    io_hub_flush(io->hub, 0);
    for (size_t i = 0; i < SIM_IO_WORKERS; i++) {
        io_worker_turn(io->workers[i].worker);
    }
}

void sim_io_close(struct sim_io *io)
{
    if (io->hub == NULL) {
        return;
    }
    sim_io_finish(io);
    for (size_t i = 0; i < SIM_IO_WORKERS; i++) {
        io_worker_close(io->workers[i].worker);
    }
    io_hub_close(io->hub);
    io->hub = NULL;
    sim_host_env(io->host)->io = NULL;
}
