#include "kv/pin.h"

#include "base/minmax.h"
#include "kv/kv_private.h"

void kv_pin(struct kv *kv, struct kv_pin *pin)
{
    kv_pin_at(kv, pin, kv->meta.revision);
}

void kv_pin_at(struct kv *kv, struct kv_pin *pin, int64_t revision)
{
    struct list *before;

    kv_unpin(pin);
    *pin = (struct kv_pin){.revision = revision};
    for (before = kv->pins.prev; before != &kv->pins; before = before->prev) {
        const struct kv_pin *other = container_of(before, struct kv_pin, link);

        if (other->revision == revision) {
            *pin = *other; /* a further pin must not prolong the delay */
        }
        if (other->revision <= revision) {
            break;
        }
    }
    list_add_head(before, &pin->link);
}

void kv_unpin(struct kv_pin *pin)
{
    if (pin->revision != 0) {
        list_del(&pin->link);
        pin->revision = 0;
    }
}

void kv_pins_observe_room(struct kv *kv, int64_t room)
{
    LIST_FOREACH (at, &kv->pins) {
        struct kv_pin *pin = container_of(at, struct kv_pin, link);

        if (pin->ends_ms == 0) {
            continue;
        }
        pin->min_room = pin->min_room != 0 ? pin->min_room : i64_max(room / 2, 1);
        pin->yields |= room <= pin->min_room;
    }
}

int64_t pins_limit(struct kv *kv, int64_t revision)
{
    uint64_t now_ms = env_mono_ms(kv->env);
    int64_t limit = revision;

    LIST_FOREACH (at, &kv->pins) {
        struct kv_pin *pin = container_of(at, struct kv_pin, link);

        if (pin->revision >= revision) {
            break; /* the list is in the order of revisions */
        }
        pin->ends_ms = pin->ends_ms != 0 ? pin->ends_ms : now_ms + PIN_LIMIT_MS;
        if (!pin->yields && now_ms < pin->ends_ms && compact_retains(kv, pin->revision)) {
            limit = i64_min(limit, pin->revision);
        }
    }
    return limit;
}
