#include "node/rpc/dial_back.h"

#include <openssl/crypto.h>
#include <string.h>

#include "node/node_parts.h"

#define DIAL_BACKS_MAX 8
#define TIMEOUT_MS     5000 /* allows for two lost SYN packets */

#define OTHER_SERVICE "another service responded, so the address or port is wrong"

static void finish(struct dial_back *dial, const char *failure)
{
    if (!dial->done) {
        dial->done = true;
        dial->failure = failure;
    }
}

static void on_opened(void *owner, int rc, bool refused)
{
    struct dial_back *dial = owner;

    dial->connected = rc == 0;
    if (rc != 0) {
        finish(dial, refused ? "the connection was refused"
                             : "the host is unreachable, or its name is unknown");
    }
}

/* Compares all bytes at once, so that a caller cannot guess another service's greeting
 * byte by byte. */
static void on_received(void *owner, struct slice bytes)
{
    struct dial_back *dial = owner;
    size_t missing = DIAL_BACK_BYTES - dial->n_received;
    size_t n = bytes.len < missing ? bytes.len : missing;

    if (n == 0) {
        return;
    }
    memcpy(dial->received + dial->n_received, bytes.ptr, n);
    dial->n_received += n;
    if (dial->n_received == DIAL_BACK_BYTES) {
        bool same = CRYPTO_memcmp(dial->received, dial->expected, DIAL_BACK_BYTES) == 0;

        finish(dial, same ? NULL : OTHER_SERVICE);
    }
}

static void on_ended(void *owner, bool reset)
{
    (void)reset;
    finish(owner, OTHER_SERVICE);
}

bool dial_back_open(struct dial_back *dial, struct node *node, const char *address,
                    const uint8_t *expected)
{
    static const struct stream_events events = {
        .opened = on_opened, .received = on_received, .ended = on_ended};
    struct net *net = node->env->net;

    if (node->n_dial_backs >= DIAL_BACKS_MAX) {
        return false;
    }
    node->n_dial_backs++;
    *dial = (struct dial_back){.node = node,
                               .expected = expected,
                               .due_ms = env_mono_ms(node->env) + TIMEOUT_MS};
    dial->stream = net->ops->connect(net, address, NET_PLAIN, &events, dial);
    return true;
}

bool dial_back_poll(struct dial_back *dial)
{
    if (env_mono_ms(dial->node->env) >= dial->due_ms) {
        finish(dial, dial->connected ? OTHER_SERVICE : "the connection timed out");
    }
    return dial->done;
}

void dial_back_close(struct dial_back *dial)
{
    if (dial->stream != NULL) {
        dial->node->env->net->ops->close(dial->stream, true);
        dial->node->n_dial_backs--;
        dial->stream = NULL;
    }
}
