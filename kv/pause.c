/* Most entries are applied without a pause, at the cost of one stack switch. On a pause
 * the rest of the payload is copied, because it was borrowed. Nothing here can fail. */
#include "kv/pause.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/limits.h"
#include "base/mem.h"
#include "kv/apply_point.h"
#include "kv/kv_private.h"

#define STACK_BYTES (8 * MIB)

static void keep_payload(struct applying *a)
{
    struct slice left = a->entry.payload;

    if (a->payload == NULL && left.len > 0) {
        a->payload = mem_dup(left.ptr, left.len);
        a->entry.payload = slice_of(a->payload, left.len);
    }
}

/* Records whether the entry paused or finished. */
static bool record_progress(struct kv *kv, bool finished)
{
    struct applying *a = &kv->applying;

    apply_progress = (struct apply_progress){0};
    a->runs = false;
    a->paused = !finished;
    if (finished) {
        free(a->payload);
        a->payload = NULL;
    } else {
        keep_payload(a);
    }
    return finished;
}

bool applying_begin(struct kv *kv, const struct kv_entry *entry,
                    const struct kv_waiters *waiters, void (*apply)(void *kv))
{
    struct applying *a = &kv->applying;

    CHECK(!a->runs && !a->paused);
    a->entry = *entry;
    a->waiters = waiters != NULL ? *waiters : (struct kv_waiters){0};
    a->before = kv->meta;
    a->steps = 0;
    a->waited_ns = 0;
    if (a->waiters.pause == NULL) {
        apply(kv);
        apply_progress = (struct apply_progress){0};
        return true;
    }
    if (a->stack == NULL) {
        a->stack = coroutine_open(STACK_BYTES);
        CHECK(a->stack != NULL); /* once for the store, at its first entry */
    }
    a->runs = true;
    return record_progress(kv, coroutine_run(a->stack, apply, kv));
}

bool kv_resume(struct kv *kv)
{
    struct applying *a = &kv->applying;

    CHECK(a->paused);
    a->paused = false;
    a->waited_ns = 0;
    a->runs = true;
    return record_progress(kv, coroutine_resume(a->stack));
}

static void pause_if_due(struct kv *kv, size_t steps)
{
    struct applying *a = &kv->applying;

    a->steps = steps;
    if (a->runs && !kv->dead &&
        (a->waited_ns >= LIMIT_APPLY_TURN_MS * UINT64_C(1000000) ||
         a->waiters.pause(a->waiters.owner, steps))) {
        const struct apply_progress progress = apply_progress;

        coroutine_yield(a->stack);
        apply_progress = progress;
    }
}

void pause_here(struct kv *kv)
{
    if (kv->applying.runs) {
        pause_if_due(kv, kv->applying.steps + 1);
    }
}

void pause_between(struct kv *kv)
{
    pause_if_due(kv, 0);
}

bool kv_is_whole(const struct kv *kv)
{
    return !kv->applying.paused || kv->applying.steps == 0;
}

const struct meta *meta_whole(const struct kv *kv)
{
    return kv->applying.paused ? &kv->applying.before : &kv->meta;
}

/* A dead store runs the entry to its end without pausing. */
void kv_give_up(struct kv *kv)
{
    if (kv->applying.paused) {
        kv->dead = true;
        CHECK(kv_resume(kv));
    }
}

void applying_close(struct kv *kv)
{
    kv_give_up(kv);
    coroutine_close(kv->applying.stack);
}
