/* A listener is bound at once, which can fail, and accepts connections only later. */
#include "node/http/doors.h"

#include "base/check.h"
#include "base/mem.h"

static void on_accepted(void *owner, struct stream *stream)
{
    const struct door *door = owner;

    door->doors->accepted(door->doors->owner, stream, door->use);
}

int doors_listen(struct doors *doors, const char *address, enum net_security security,
                 enum conn_use use, struct err *err)
{
    struct net *net = doors->net;
    struct door *door = &doors->items[doors->n];
    int rc;

    CHECK(doors->n < ARRAY_LEN(doors->items));
    *door = (struct door){.doors = doors, .use = use};
    rc =
        net->ops->listen(net, address, security, on_accepted, door, &door->listener, err);
    if (rc != 0) {
        return rc;
    }
    net->ops->pause_accept(door->listener, true);
    doors->n++;
    return 0;
}

void doors_accept(struct doors *doors)
{
    for (size_t i = 0; i < doors->n; i++) {
        doors->net->ops->pause_accept(doors->items[i].listener, false);
    }
}

void doors_close(struct doors *doors)
{
    while (doors->n > 0) {
        doors->net->ops->unlisten(doors->items[--doors->n].listener);
    }
}
