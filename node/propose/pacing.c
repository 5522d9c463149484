/* Each class holds commands of up to an eighth of the work of the next one, and may have
 * CLASS_BYTES submitted, or one command. Except for the lightest, a class then rests for
 * longer than its command took to apply, which leaves most of the time to other clients.
 * The heaviest also rests after the long commands of other members. Rests are random, so
 * that members take turns.
 *
 * Nothing can fail; a command that is held for too long is rejected in proposals.c. */
#include "node/propose/pacing.h"

#include "base/minmax.h"
#include "node/propose/proposals_private.h"

#define RATIO       8
#define CLASS_BYTES (LIMIT_WORK_BYTES / RATIO)
#define TOOK_MS_MAX 1000 /* so that a rest is much shorter than the request timeout */
#define SIZE_WEIGHT 7    /* so that a backlog has two requests of 1 MiB submitted */
#define BACKLOG     0    /* indexes of the classes that never rest */
#define LIGHTEST    1

void pacing_init(struct pacing *pacing)
{
    for (size_t i = 0; i < PACING_CLASSES; i++) {
        pacing->classes[i] = (struct pacing_class){0};
        list_init(&pacing->classes[i].held);
    }
}

static size_t class_for(uint64_t work)
{
    size_t i = PACING_CLASSES - 1;

    for (uint64_t below = CLASS_BYTES; i > LIGHTEST && work <= below; below /= RATIO) {
        i--;
    }
    return i;
}

void pacing_weigh(struct proposal *op)
{
    if (op->in_backlog) {
        op->in_backlog = class_for(op->work) == LIGHTEST; /* heavier ones must rest */
        op->work += SIZE_WEIGHT * op->size;
    }
}

struct pacing_class *pacing_class_of(struct pacing *pacing, const struct proposal *op)
{
    return &pacing->classes[op->in_backlog ? BACKLOG : class_for(op->work)];
}

/* The first held command, if there is room for it. */
static struct proposal *find_next(const struct pacing_class *class)
{
    struct proposal *op;

    if (list_empty(&class->held)) {
        return NULL;
    }
    op = container_of(class->held.next, struct proposal, place);
    return class->submitted == 0 || class->submitted + op->work <= CLASS_BYTES ? op
                                                                               : NULL;
}

static void restart_timeout(struct proposals *m, struct proposal *op, uint64_t now_ms)
{
    op->started_ms = u64_max(op->started_ms, now_ms);
    list_del(&op->age);
    list_add_tail(&m->ages, &op->age);
}

/* Its timeout starts again. If it expired right after the release, the next command would
 * follow at once while this one is still in the log. */
static void release(struct proposals *m, struct proposal *op, uint64_t now_ms)
{
    restart_timeout(m, op, now_ms);
    proposals_move(m, op, MACHINE_QUEUED);
    m->send_by_ms = 0;
}

bool pacing_renews(struct proposals *m, struct proposal *op, uint64_t now_ms)
{
    bool renews = op->state == MACHINE_HELD && op->in_backlog &&
                  m->pacing.classes[BACKLOG].applied_ms > op->started_ms;

    if (renews) {
        restart_timeout(m, op, now_ms);
    }
    return renews;
}

void pacing_release(struct proposals *m, uint64_t now_ms)
{
    for (size_t i = 0; i < PACING_CLASSES; i++) {
        struct pacing_class *class = &m->pacing.classes[i];
        struct proposal *op;

        while ((op = find_next(class)) != NULL && now_ms >= class->resume_ms) {
            class->submitted += op->work;
            release(m, op, now_ms);
        }
    }
}

static void rest(struct proposals *m, struct pacing_class *class, uint64_t began_ms)
{
    struct env *env = m->options.env;
    uint64_t now_ms = env_mono_ms(env);
    uint64_t took_ms = u64_min(now_ms - began_ms, TOOK_MS_MAX);

    if (took_ms > 0) {
        class->resume_ms = now_ms + took_ms + env_random_u64(env) % took_ms;
    }
}

void pacing_busy(struct proposals *m)
{
    rest(m, &m->pacing.classes[PACING_CLASSES - 1], m->entry_ms);
}

void pacing_decided(struct proposals *m, const struct proposal *op)
{
    struct pacing_class *class = pacing_class_of(&m->pacing, op);

    if (op->state == MACHINE_HELD) {
        return;
    }
    class->submitted -= op->work;
    class->applied_ms = u64_max(class->applied_ms, op->applying_ms);
    if (op->applying_ms != 0 && class > &m->pacing.classes[LIGHTEST]) {
        rest(m, class, op->applying_ms);
    }
}

uint64_t pacing_deadline_ms(const struct pacing *pacing)
{
    uint64_t deadline_ms = UINT64_MAX;

    for (size_t i = 0; i < PACING_CLASSES; i++) {
        if (find_next(&pacing->classes[i]) != NULL) {
            deadline_ms = u64_min(deadline_ms, pacing->classes[i].resume_ms);
        }
    }
    return deadline_ms;
}
