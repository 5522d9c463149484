/* Modes that read all keys of a prefix, one call at a time on each connection. Replies
 * are counted and dropped as they arrive, so that the generator is not what is measured.
 */
#include "tests/bench/modes.h"

static void open_listing(struct load *load)
{
    load_connect(load, load->o.connections, 1, 0);
}

static void send_next(struct load *load, struct connection *c)
{
    static struct message request;

    if (load->phase == PHASE_OVER || c->fd < 0) {
        return;
    }
    c->drops_messages = true;
    message_begin(&request);
    message_prefix_range(&request, slice_str(load->o.prefix));
    connection_call(c, c->slots,
                    load->mode == &mode_stream ? METHOD_RANGE_STREAM : METHOD_RANGE,
                    message_end(&request), load->now_ns);
}

static void done(struct connection *c, struct slot *slot, enum outcome outcome)
{
    struct load *load = c->owner;

    if (outcome == OUTCOME_OK && slot->dropped > load->o.keys * load->o.value_size) {
        load_count(load, slot->start_ns, 1);
    } else {
        load_call_error(load, c, slot, outcome);
    }
    send_next(load, c);
}

const struct mode mode_list = {
    .name = "list",
    .unit = "requests",
    .help = "read all keys under --prefix, which must hold --keys values",
    .open = open_listing,
    .connected = send_next,
    .done = done,
};

const struct mode mode_stream = {
    .name = "stream",
    .unit = "requests",
    .help = "the same with RangeStream",
    .open = open_listing,
    .connected = send_next,
    .done = done,
};
