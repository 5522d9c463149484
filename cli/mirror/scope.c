/* Classifies and maps keys by name, without any I/O. */
#include "cli/mirror/scope.h"

#include "api/lock_key.h"
#include "api/standby.h"
#include "base/prefix.h"
#include "cli/files/layout.h"

struct slice scope_own(enum own_key key, struct slice to, struct arena *arena)
{
    static const char *const names[OWN_NKEYS] = {
        [OWN_STATE] = OWN_KEYS "state/",   [OWN_RUNNING] = OWN_KEYS "running/",
        [OWN_INTACT] = OWN_KEYS "intact/", [OWN_CUTOVER] = OWN_KEYS "cutover/",
        [OWN_ADVANCE] = OWN_KEYS "level/", [OWN_SYNCED] = STANDBY_SYNCED_KEY,
    };

    return slice_join(slice_str(names[key]), to, arena);
}

void scope_init(struct scope *scope, const char *from, const char *to,
                struct arena *arena)
{
    from = from != NULL ? from : "";
    scope->from = slice_str(arena_text(arena, from));
    scope->to = slice_str(arena_text(arena, to != NULL ? to : from));
    for (int i = 0; i < OWN_NKEYS; i++) {
        scope->own[i] = scope_own((enum own_key)i, scope->to, arena);
    }
}

bool scope_is_own(struct slice key)
{
    return slice_starts_with(key, slice_str(OWN_KEYS));
}

struct slice scope_target_key(const struct scope *scope, struct slice key,
                              struct arena *arena)
{
    if (slice_eq(scope->from, scope->to)) {
        return key;
    }
    return slice_join(
        scope->to, slice_of(key.ptr + scope->from.len, key.len - scope->from.len), arena);
}

bool lock_queue_of_key(struct slice key, int64_t lease, struct slice *queue)
{
    return lease != 0 && lock_key_parse(key, LOCK_KEY_UNSIGNED, queue) == lease;
}
