#include "kv/pin.h"

#include "base/minmax.h"
#include "kv/kv_private.h"

void kv_pin(struct kv *kv, struct kv_pin *pin)
{
    kv_unpin(pin);
    *pin = (struct kv_pin){.revision = kv->meta.revision};
    list_add_tail(&kv->pins, &pin->link);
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
            break; /* nor have the later ones delayed anything */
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
