/* Recognizes locks by their keys, because an etcd source cannot list them. */
#include "cli/mirror/source_locks.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cli/mirror/diff.h"
#include "cli/print/quote.h"

#define NAME_SHOWN 200 /* bytes, each of which takes up to four when quoted */

static void add_name(struct source_locks *locks, const char *name)
{
    for (size_t i = 0; i < locks->n_names; i++) {
        if (strcmp(locks->names[i], name) == 0) {
            return;
        }
    }
    if (locks->n_names == SOURCE_LOCKS_NAMED) {
        locks->has_more = true;
    } else {
        (void)snprintf(locks->names[locks->n_names++], SOURCE_LOCKS_NAME_SIZE, "%s",
                       name);
    }
}

static int visit(void *owner, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to,
                 struct err *err)
{
    (void)to;
    (void)err;
    source_locks_add(owner, from);
    return mirror_stopped();
}

static void print_names(struct mirror *m, const struct source_locks *locks)
{
    for (size_t i = 0; i < locks->n_names; i++) {
        report_print(&m->report, "Lock at the source: %s", locks->names[i]);
    }
    if (locks->has_more) {
        report_print(&m->report, "... and more");
    }
}

void source_locks_add(struct source_locks *locks, const Mvccpb__KeyValue *kv)
{
    struct slice queue;

    if (lock_queue_of_key(api_slice(kv->key), kv->lease, &queue)) {
        char *name = quote_text(queue, NAME_SHOWN);

        locks->entries++;
        add_name(locks, name);
        free(name);
    }
}

int source_locks_read(struct mirror *m, struct source_locks *locks, struct err *err)
{
    return diff_scan(&m->from, visit, locks, err);
}

int source_locks_refuse(struct mirror *m, const struct source_locks *locks,
                        struct err *err)
{
    if (locks->entries == 0) {
        return 0;
    }
    print_names(m, locks);
    return mirror_refuse(m, err,
                         "the source has %" PRIu64 " lock %s; stop the programs that use "
                         "these locks, or let them finish",
                         locks->entries,
                         locks->entries == 1 ? "holder" : "holders or waiters");
}

void source_locks_warn(struct mirror *m, const struct source_locks *locks)
{
    if (locks->entries > 0) {
        print_names(m, locks);
        report_print(&m->report,
                     "Warning: these locks depend on the running mirror. If it stops or "
                     "loses the source while their clients use the source, a lock can "
                     "have two holders. --no-locks refuses such a cutover.");
    }
}
