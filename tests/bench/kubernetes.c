/* The requests of a Kubernetes API server, in the proportions of a recorded control plane
 * with 600 pods.
 *
 * Each worker has a connection, takes a lease, creates its share of the objects and then
 * draws requests from the mix. Only it writes its objects, so every transaction must
 * succeed. Each resource has a watch with prev_kv on its own connection. Half of the
 * calls also ask a watch for progress, and every response causes a ping, as in grpc-go.
 * Any error ends the run. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tests/bench/lease.h"
#include "tests/bench/modes.h"

#define RESOURCES     116
#define PODS          0               /* the resource with many objects */
#define EVENTS        (RESOURCES - 1) /* created with a lease */
#define CREATED       (RESOURCES - 2) /* created, and sometimes deleted */
#define N_PODS        600
#define N_OTHERS      5 /* objects of each remaining resource */
#define N_OBJECTS     (N_PODS + N_OTHERS * (CREATED - 1))
#define UPDATE_BYTES  2800
#define CREATE_BYTES  2500
#define EVENT_BYTES   700
#define EVENT_PERCENT 42 /* of the creations */
#define LARGE_SHARE   10 /* one in so many gets finds its key, or lists read the pods */
#define LIST_LIMIT    10000
#define NAME_MAX_LEN  64

enum role { ROLE_WORKER, ROLE_WATCH };

struct name {
    char text[NAME_MAX_LEN];
};

struct worker {
    size_t number;
    size_t next_object; /* to create during the setup */
    uint64_t lease;
    uint64_t n_created;
    struct name deletable;       /* the last object that it created ... */
    uint64_t deletable_revision; /* ... or 0 */
    uint64_t *revision;          /* receives that of the write under way; may be NULL */
    uint64_t count;              /* that the read under way must report */
};

struct plane {
    struct worker *workers;
    uint64_t revisions[N_OBJECTS];
    size_t n_started; /* workers */
    size_t n_watches;
    size_t n_ready; /* workers and watches */
    uint64_t n_writes;
    uint64_t n_events;
    uint8_t value[UPDATE_BYTES];
};

static struct message request;
static struct message inner;

/* ---- requests ---- */

static struct name prefix_of(size_t resource)
{
    struct name name;

    (void)snprintf(name.text, sizeof(name.text), "/registry/resource%03zu/", resource);
    return name;
}

static struct name name_of(size_t resource, uint64_t number)
{
    struct name name = prefix_of(resource);
    size_t len = strlen(name.text);

    (void)snprintf(name.text + len, sizeof(name.text) - len, "default/%016" PRIx64,
                   number);
    return name;
}

static struct name object_name(size_t object)
{
    return name_of(object < N_PODS ? PODS : 1 + (object - N_PODS) / N_OTHERS, object);
}

static void begin_inner(const struct name *name)
{
    message_begin(&inner);
    message_bytes(&inner, 1, slice_str(name->text));
}

/* Adds inner to a branch of the transaction, as an operation of this kind. */
static void add_operation(unsigned branch, unsigned kind)
{
    static struct message operation;

    message_begin(&operation);
    message_bytes(&operation, kind, message_body(&inner));
    message_bytes(&request, branch, message_body(&operation));
}

/* If the key has this mod revision, puts so many bytes, or deletes it for 0; else gets.
 */
static enum method make_write(const struct plane *plane, const struct name *name,
                              uint64_t revision, size_t size, uint64_t lease)
{
    message_begin(&inner);
    message_number(&inner, 2, 2); /* target: MOD */
    message_bytes(&inner, 3, slice_str(name->text));
    message_number(&inner, 6, revision);
    message_bytes(&request, 1, message_body(&inner));
    begin_inner(name);
    if (size > 0) {
        message_bytes(&inner, 2, slice_of(plane->value, size));
        message_number(&inner, 3, lease);
    }
    add_operation(2, size > 0 ? 2 : 3);
    if (revision != 0) {
        begin_inner(name);
        add_operation(3, 1);
    }
    return METHOD_TXN;
}

static enum method make_store(struct plane *plane, struct worker *worker, size_t object)
{
    struct name name = object_name(object);

    worker->revision = &plane->revisions[object];
    return make_write(plane, &name, *worker->revision, UPDATE_BYTES, 0);
}

static enum method make_update(struct load *load, struct worker *worker)
{
    size_t n_workers = load->o.connections;
    size_t n_own = (N_OBJECTS - worker->number + n_workers - 1) / n_workers;

    return make_store(load->state, worker,
                      worker->number + load_draw(load) % n_own * n_workers);
}

static enum method make_create(struct load *load, struct worker *worker)
{
    uint64_t number = (uint64_t)worker->number << 32 | worker->n_created++;

    if (load_draw(load) % 100 < EVENT_PERCENT) {
        struct name name = name_of(EVENTS, number);

        return make_write(load->state, &name, 0, EVENT_BYTES, worker->lease);
    }
    worker->deletable = name_of(CREATED, number);
    worker->revision = &worker->deletable_revision;
    return make_write(load->state, &worker->deletable, 0, CREATE_BYTES, 0);
}

static enum method make_delete(struct load *load, struct worker *worker)
{
    uint64_t revision = worker->deletable_revision;

    worker->deletable_revision = 0;
    return revision != 0 ? make_write(load->state, &worker->deletable, revision, 0, 0)
                         : make_create(load, worker);
}

static enum method make_get(struct load *load, struct worker *worker)
{
    bool exists = load_draw(load) % LARGE_SHARE == 0;
    struct name name = name_of(PODS, load_draw(load) % N_PODS + (exists ? 0 : N_PODS));

    worker->count = exists;
    message_bytes(&request, 1, slice_str(name.text));
    return METHOD_RANGE;
}

static enum method make_list(struct load *load, struct worker *worker)
{
    bool pods = load_draw(load) % LARGE_SHARE == 0;
    struct name prefix = prefix_of(pods ? PODS : 1 + load_draw(load) % (CREATED - 1));

    worker->count = pods ? N_PODS : N_OTHERS;
    message_prefix_range(&request, slice_str(prefix.text));
    message_number(&request, 3, LIST_LIMIT);
    return METHOD_RANGE;
}

static enum method make_grant(struct load *load, struct worker *worker)
{
    message_number(&request, 1, load->o.ttl);
    return METHOD_GRANT;
}

static const struct {
    unsigned percent;
    enum method (*make)(struct load *load, struct worker *worker);
} mix[] = {
    {40, make_update}, {27, make_create}, {25, make_get},
    {3, make_delete},  {3, make_list},    {2, make_grant},
};

static void ask_for_progress(struct load *load)
{
    struct connection *c = load->connections[load_draw(load) % RESOURCES];

    message_begin(&request);
    message_bytes(&request, 3, slice_str(""));
    connection_say(c, c->slots, message_end(&request));
}

static void send_from_mix(struct load *load, struct connection *c)
{
    uint64_t drawn = load_draw(load) % 100;
    enum method method;
    size_t i = 0;

    while (drawn >= mix[i].percent) {
        drawn -= mix[i++].percent;
    }
    message_begin(&request);
    method = mix[i].make(load, c->slots->owner);
    connection_call(c, c->slots, method, message_end(&request), load->now_ns);
    if (load_draw(load) % 2 == 0) {
        ask_for_progress(load);
    }
}

/* ---- setup ---- */

static bool is_ready(const struct load *load)
{
    return ((const struct plane *)load->state)->n_ready == load->n_connections;
}

static void note_ready(struct load *load)
{
    ((struct plane *)load->state)->n_ready++;
    for (size_t i = RESOURCES; is_ready(load) && i < load->n_connections; i++) {
        send_from_mix(load, load->connections[i]);
    }
}

static void create_next(struct load *load, struct connection *c, struct worker *worker)
{
    enum method method;

    if (worker->next_object >= N_OBJECTS) {
        note_ready(load);
        return;
    }
    message_begin(&request);
    method = make_store(load->state, worker, worker->next_object);
    worker->next_object += load->o.connections;
    connection_call(c, c->slots, method, message_end(&request), load->now_ns);
}

static void open_plane(struct load *load)
{
    struct plane *plane = mem_zero(sizeof(*plane));

    load->state = plane;
    load->o.connections = load->o.connections < N_PODS ? load->o.connections : N_PODS;
    plane->workers = mem_zero(load->o.connections * sizeof(plane->workers[0]));
    for (size_t i = 0; i < sizeof(plane->value); i++) {
        plane->value[i] = (uint8_t)load_draw(load);
    }
    load_connect(load, RESOURCES, 1, ROLE_WATCH);
    load_connect(load, load->o.connections, 1, ROLE_WORKER);
}

static void connected(struct load *load, struct connection *c)
{
    struct plane *plane = load->state;
    struct name prefix;

    if (c->role == ROLE_WORKER) {
        struct worker *worker = &plane->workers[plane->n_started];

        worker->number = worker->next_object = plane->n_started++;
        c->slots->owner = worker;
        connection_call(c, c->slots, METHOD_GRANT, lease_grant_request(load->o.ttl),
                        load->now_ns);
        return;
    }
    prefix = prefix_of(plane->n_watches++);
    message_begin(&inner);
    message_prefix_range(&inner, slice_str(prefix.text));
    message_number(&inner, 6, true); /* prev_kv */
    message_begin(&request);
    message_bytes(&request, 1, message_body(&inner));
    connection_start(c, c->slots, METHOD_WATCH, load->now_ns);
    connection_say(c, c->slots, message_end(&request));
}

/* ---- responses ---- */

static bool heard_watch(struct load *load, const struct slot *slot, struct slice message)
{
    struct plane *plane = load->state;
    struct field field;

    while (message_next(&message, &field)) {
        if (field.number == 4) {
            load_error(load, OUTCOME_WRONG, "a watch was canceled");
        }
        plane->n_events += field.number == 11 && load->phase == PHASE_MEASURE;
    }
    if (slot->n_heard == 1) {
        note_ready(load);
    }
    return true;
}

static bool heard(struct connection *c, struct slot *slot, struct slice message)
{
    struct load *load = c->owner;
    struct worker *worker = slot->owner;
    struct field field;

    connection_ping(c);
    if (c->role == ROLE_WATCH) {
        return heard_watch(load, slot, message);
    }
    if (slot->method == METHOD_GRANT) {
        return lease_granted(message, load->o.ttl, &worker->lease);
    }
    if (slot->method == METHOD_RANGE) {
        return (message_find(message, 4, &field) ? field.value : 0) == worker->count;
    }
    if (worker->revision != NULL) {
        *worker->revision = message_revision(message);
        worker->revision = NULL;
    }
    ((struct plane *)load->state)->n_writes += load->phase == PHASE_MEASURE;
    return message_find(message, 2, &field) && field.value == 1;
}

static void done(struct connection *c, struct slot *slot, enum outcome outcome)
{
    struct load *load = c->owner;

    if (outcome != OUTCOME_OK || c->role == ROLE_WATCH) {
        load_call_error(load, c, slot, outcome);
    } else if (!is_ready(load)) {
        create_next(load, c, slot->owner);
    } else if (load->phase != PHASE_OVER) {
        load_count(load, slot->start_ns, 1);
        send_from_mix(load, c);
    }
}

static void report(const struct load *load)
{
    const struct plane *plane = load->state;

    printf(",\"writes\":%" PRIu64 ",\"events\":%" PRIu64, plane->n_writes,
           plane->n_events);
}

static void close_plane(struct load *load)
{
    free(((struct plane *)load->state)->workers);
    free(load->state);
}

const struct mode mode_kubernetes = {
    .name = "kubernetes",
    .unit = "requests",
    .help = "the request mix and watches of an API server, on a cluster without its keys",
    .lasting = true,
    .open = open_plane,
    .connected = connected,
    .heard = heard,
    .done = done,
    .ready = is_ready,
    .report = report,
    .close = close_plane,
};
