/* A listener is bound at once, which can fail, and accepts connections only later. */
#include "node/http/listeners.h"

#include "base/check.h"
#include "base/mem.h"

static void on_accepted(void *owner, struct stream *stream)
{
    const struct client_listener *item = owner;

    item->listeners->accepted(item->listeners->owner, stream, item->use);
}

int listeners_add(struct listeners *listeners, const char *address,
                  enum net_security security, enum conn_use use, struct err *err)
{
    struct net *net = listeners->net;
    struct client_listener *item = &listeners->items[listeners->n];
    int rc;

    CHECK(listeners->n < ARRAY_LEN(listeners->items));
    *item = (struct client_listener){.listeners = listeners, .use = use};
    rc =
        net->ops->listen(net, address, security, on_accepted, item, &item->listener, err);
    if (rc != 0) {
        return rc;
    }
    net->ops->pause_accept(item->listener, true);
    listeners->n++;
    return 0;
}

void listeners_accept(struct listeners *listeners)
{
    for (size_t i = 0; i < listeners->n; i++) {
        listeners->net->ops->pause_accept(listeners->items[i].listener, false);
    }
}

void listeners_close(struct listeners *listeners)
{
    while (listeners->n > 0) {
        listeners->net->ops->unlisten(listeners->items[--listeners->n].listener);
    }
}
