/* Memory that goes all at once: a request's memory comes from its arena. Nothing is freed
 * one by one. A zeroed struct with a limit is a valid empty arena. */
#ifndef KVD_BASE_ARENA_H
#define KVD_BASE_ARENA_H

#include <stddef.h>

#include "base/slice.h"

struct arena_block;

struct arena {
    struct arena_block *blocks; /* private: newest first */
    size_t used;                /* bytes handed out */
    size_t max;                 /* ceiling of used */
    size_t reply_max; /* memory of a reply that is built here; 0: the usual limit */
};

void arena_init(struct arena *a, size_t max);

/* Frees everything; the arena is empty and usable afterwards. */
void arena_close(struct arena *a);

/* Overwrites all that was handed out, before either of them: for secrets. */
void arena_wipe(struct arena *a);

/* Forgets everything but keeps the newest block for reuse. */
void arena_reset(struct arena *a);

/* What is handed out after a mark can be taken back at once. */
struct arena_mark {
    struct arena_block *block; /* private, as all below */
    size_t block_used;
    size_t used;
};

struct arena_mark arena_mark(const struct arena *a);
void arena_rewind(struct arena *a, struct arena_mark to);

static inline size_t arena_used_since(const struct arena *a, struct arena_mark mark)
{
    return a->used - mark.used;
}

/* Aligned for any type; NULL when the ceiling would be passed: for sizes a client chose.
 */
void *arena_try(struct arena *a, size_t size);

/* As arena_try, but passing the ceiling is our mistake and stops the process. */
void *arena_alloc(struct arena *a, size_t size);
void *arena_zero(struct arena *a, size_t size);
struct slice arena_dup(struct arena *a, struct slice bytes);
char *arena_text(struct arena *a, const char *text); /* a copy */

#endif
