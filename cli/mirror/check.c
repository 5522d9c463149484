/* The position and its data are written atomically. The target's contents at the revision
 * where the position was read must therefore equal the source's contents at that
 * position, regardless of concurrent writes. */
#include "cli/mirror/check.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cli/mirror/diff.h"
#include "cli/mirror/lock_queues.h"
#include "cli/mirror/state.h"
#include "cli/print/quote.h"

#define SHOWN_MAX     20
#define TRIES         60 /* a second each */
#define KEYS_PER_TICK 4096
#define GRACE_MS      3000 /* until a new lease must be there */

struct compare {
    struct mirror *m;
    struct check *check;
    struct lines lines;
    struct arena arena;
};

static void differ(struct check *check, const char *what, struct slice key)
{
    char *text;

    check->different++;
    if (check->out == NULL || check->different > SHOWN_MAX + 1) {
        return;
    }
    if (check->different > SHOWN_MAX) {
        fprintf(check->out, "... and more\n");
        return;
    }
    text = quote_text(key, 200);
    fprintf(check->out, "%s: %s\n", what, text);
    free(text);
}

/* A key whose lease has ended since then comes without it, and its deletion behind it. */
static int compare_lease(struct compare *compare, const Mvccpb__KeyValue *from,
                         const Mvccpb__KeyValue *to, struct err *err)
{
    bool lives = true;
    int rc =
        to->lease == 0 ? side_has_lease(&compare->m->from, from->lease, &lives, err) : 0;

    if (rc == 0 && lives) {
        differ(compare->check, "different lease", slice_of_data(from->key));
    }
    return rc;
}

static int visit(void *owner, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to,
                 struct err *err)
{
    struct compare *compare = owner;
    struct check *check = compare->check;
    struct slice line;

    check->keys += from != NULL;
    compare->m->report.compared = check->keys;
    if (check->keys % KEYS_PER_TICK == 0) {
        report_tick(&compare->m->report);
    }
    if (from == NULL) {
        differ(check, "only at the target", slice_of_data(to->key));
    } else if (to == NULL) {
        differ(check, "only at the source", slice_of_data(from->key));
    } else if (from->lease != to->lease) {
        return compare_lease(compare, from, to, err);
    } else if (!diff_is_equal(from, to)) {
        differ(check, "different value", slice_of_data(from->key));
    } else if (line_of_key(slice_of_data(from->key), from->lease, &line)) {
        lines_add(&compare->lines,
                  &(struct line_key){.change = {.key = slice_of_data(from->key)},
                                     .line = line,
                                     .made = from->create_revision,
                                     .made_there = to->create_revision});
    }
    return mirror_stopped();
}

static void compare_lines(struct compare *compare)
{
    lines_plan(&compare->lines);
    for (size_t i = 0; i < compare->lines.n; i++) {
        if (compare->lines.keys[i].anew) {
            differ(compare->check, "different position in the lock's wait queue",
                   compare->lines.keys[i].change.key);
        }
    }
}

/* It was listed by the source, not by the target. One that is new or ending may be on its
 * way. */
static int check_lease(struct mirror *m, int64_t id, struct check *check, struct err *err)
{
    bool here = true;
    bool there = false;
    int rc = 0;

    for (int waited_ms = 0; rc == 0 && here && !there && waited_ms < GRACE_MS;
         waited_ms += 500) {
        rc = mirror_wait(m, 500);
        rc = rc == 0 ? side_has_lease(&m->from, id, &here, err) : rc;
        rc = rc == 0 ? side_has_lease(&m->to, id, &there, err) : rc;
    }
    if (rc == 0 && here && !there) {
        char text[32];

        snprintf(text, sizeof(text), "%016" PRIx64, (uint64_t)id);
        differ(check, "lease only at the source", slice_str(text));
    }
    return rc;
}

static int by_id(const void *one, const void *other)
{
    int64_t a = *(const int64_t *)one;
    int64_t b = *(const int64_t *)other;

    return (a > b) - (a < b);
}

static int list_leases(struct side *side, struct kvd_lease_ids **out, struct err *err)
{
    struct kvd_error why;
    int rc = kvd_lease_list(side->kvd, out, &why);

    if (rc != 0) {
        return side_fail(side, rc, &why, err);
    }
    qsort((int64_t *)(*out)->ids, (*out)->n_ids, sizeof(int64_t), by_id);
    return 0;
}

static int compare_leases(struct mirror *m, struct check *check, struct err *err)
{
    struct kvd_lease_ids *from = NULL;
    struct kvd_lease_ids *to = NULL;
    int rc = list_leases(&m->from, &from, err);

    rc = rc == 0 ? list_leases(&m->to, &to, err) : rc;
    for (size_t i = 0; rc == 0 && i < from->n_ids; i++) {
        check->leases++;
        if (bsearch(&from->ids[i], to->ids, to->n_ids, sizeof(int64_t), by_id) == NULL) {
            rc = check_lease(m, from->ids[i], check, err);
        }
    }
    kvd_lease_ids_free(from);
    kvd_lease_ids_free(to);
    return rc;
}

int check_run(struct mirror *m, int64_t from_revision, int64_t to_revision,
              struct check *check, struct err *err)
{
    struct compare compare = {.m = m, .check = check};
    int rc;

    check->keys = check->different = check->leases = 0;
    m->report.phase = PHASE_COMPARING;
    lines_open(&compare.lines);
    rc = diff_run(&m->from, from_revision, &m->to, to_revision, visit, &compare, err);
    if (rc == 0) {
        compare_lines(&compare);
        rc = compare_leases(m, check, err);
    }
    lines_close(&compare.lines);
    return rc;
}

int check_exact(struct mirror *m, struct check *check, struct err *err)
{
    int rc = mirror_meet(m, err);

    for (int i = 0; rc == 0 && i < TRIES; i++) {
        if (m->mark.state == MARK_EXACT) {
            rc = check_run(m, m->mark.revision, m->state_revision, check, err);
            if (rc != SIDE_COMPACTED) {
                return rc;
            }
        }
        rc = mirror_wait(m, 1000);
        rc = rc == 0 ? mirror_meet(m, err) : rc;
    }
    return rc != 0 ? rc
                   : err_set(err, ERR_BUSY,
                             "a copy is in progress; there is nothing to compare yet");
}
