/* kvctl why: explains the loss of a lock, an election or a leased key, and reports the
 * current holder.
 *
 * Reads every member's diagnostic journal (cli/admin/sources.h) and merges them into one
 * timeline (cli/doctor/event_history.h). Prints the most recent loss and the member
 * events around it. Members that do not respond or have no journal, such as etcd members,
 * are listed, and the report uses the remaining ones. */
#include <stdlib.h>
#include <string.h>

#include "api/status.h"
#include "base/mem.h"
#include "cli/command.h"
#include "cli/doctor/why.h"
#include "cli/print/print_ops.h"

/* ---- queries ---- */

static void read_journal(void *owner, struct source *source)
{
    struct why *why = owner;
    Kvd__V1__NotesRequest request = KVD__V1__NOTES_REQUEST__INIT;
    const Kvd__V1__NotesResponse *notes;

    if (source->rc != 0 && source->rc != ERR_REFUSED) {
        return; /* already known to be unreachable */
    }
    request.name = api_bytes(slice_str(why->name));
    source->rc = source_call(source, &client_notes, &request.base, &notes, &source->err);
    if (source->rc == 0) {
        source->answer = notes;
        source->id = notes->header != NULL ? notes->header->member_id : source->id;
    } else if (source->rc == ERR_REFUSED) {
        source->grpc_code = client_status_code(source->client);
    }
}

/* Two endpoints may lead to the same member. */
static bool is_first(const struct sources *sources, size_t i)
{
    for (size_t k = 0; k < i; k++) {
        if (sources->items[k].answer != NULL &&
            sources->items[k].id == sources->items[i].id) {
            return false;
        }
    }
    return true;
}

static void read_journals(struct why *why)
{
    struct history_source *journals;

    sources_open(&why->sources, why->session, read_journal, why);
    journals = mem_zero((why->sources.n + 1) * sizeof(*journals));
    for (size_t i = 0; i < why->sources.n; i++) {
        const struct source *source = &why->sources.items[i];
        const Kvd__V1__NotesResponse *notes = source->answer;

        if (notes == NULL || !is_first(&why->sources, i)) {
            continue;
        }
        journals[why->n_journals++] =
            (struct history_source){.id = source->id,
                                    .ahead_ms = notes->wall_ms - source->responded_ms,
                                    .notes = notes->notes,
                                    .n = notes->n_notes,
                                    .recoveries = notes->recoveries,
                                    .n_recoveries = notes->n_recoveries};
        if (notes->reach_ms != 0 &&
            (why->reach_ms == 0 || notes->reach_ms < why->reach_ms)) {
            why->reach_ms = notes->reach_ms;
        }
    }
    event_history_open(&why->history, journals, why->n_journals);
    free(journals);
}

/* For servers without LockInspect. As in etcd's recipe, the oldest key below the name
 * holds the lock. */
static int find_first_key(struct why *why)
{
    struct session *session = why->session;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *res;
    size_t len = strlen(why->name);
    char *key = arena_alloc(&session->arena, len + 2);
    char *end = arena_alloc(&session->arena, len + 2);
    int rc;

    snprintf(key, len + 2, "%s/", why->name);
    snprintf(end, len + 2, "%s0", why->name); /* '0' follows '/' */
    request.key = api_bytes(slice_of(key, len + 1));
    request.range_end = api_bytes(slice_of(end, len + 1));
    request.limit = 1;
    request.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    request.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE;
    rc = session_call(session, &client_range, &request.base, &res, &why->err);
    if (rc == 0 && res->n_kvs > 0 && res->kvs[0]->lease != 0) {
        Kvd__V1__LockHold *hold = arena_alloc(&session->arena, sizeof(*hold));

        kvd__v1__lock_hold__init(hold);
        hold->key = res->kvs[0]->key;
        hold->token = res->kvs[0]->create_revision;
        hold->lease = res->kvs[0]->lease;
        hold->election = res->kvs[0]->value.len > 0;
        hold->value = res->kvs[0]->value;
        hold->granted = true;
        why->hold = hold;
    }
    return rc;
}

static int find_hold(struct why *why)
{
    Kvd__V1__LockInspectRequest request = KVD__V1__LOCK_INSPECT_REQUEST__INIT;
    const Kvd__V1__LockInspectResponse *line;
    int rc;

    request.name = api_bytes(slice_str(why->name));
    rc =
        session_call(why->session, &client_lock_inspect, &request.base, &line, &why->err);
    if (rc == ERR_REFUSED &&
        client_status_code(session_client(why->session)) == GRPC_UNIMPLEMENTED) {
        return find_first_key(why);
    }
    if (rc == 0 && line->n_line > 0 &&
        (line->line[0]->granted || line->line[0]->closed)) {
        why->hold = line->line[0];
    }
    return rc;
}

/* Finds the key with that name, or its deletion. */
static int find_key(struct why *why)
{
    struct session *session = why->session;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Kvd__V1__ChangesRequest changes = KVD__V1__CHANGES_REQUEST__INIT;
    const Etcdserverpb__RangeResponse *res;
    const Kvd__V1__ChangesResponse *changed;
    int rc;

    request.key = api_bytes(slice_str(why->name));
    request.keys_only = true;
    rc = session_call(session, &client_range, &request.base, &res, &why->err);
    if (rc != 0 || res->n_kvs > 0) {
        why->key = rc == 0 ? res->kvs[0] : NULL;
        return rc;
    }
    changes.key = request.key;
    changes.keys_only = true;
    changes.limit = 1;
    if (session_call(session, &client_changes, &changes.base, &changed, NULL) == 0 &&
        changed->n_changes > 0 && changed->changes[0]->deleted) {
        why->deleted = changed->changes[0];
    }
    return 0;
}

/* The user may lack permission for one of the two queries. */
static void find_current_state(struct why *why)
{
    int lock = find_hold(why);
    int key = lock == 0 || lock == ERR_REFUSED ? find_key(why) : lock;

    why->is_known = lock == 0 || key == 0;
}

/* ---- the command ---- */

static void print(struct why *why)
{
    struct printer *p = &why->session->printer;
    const Etcdserverpb__MemberListResponse *members = why->sources.members;

    if (print_json_open(p, members != NULL ? members->header : NULL)) {
        why_print_json(why);
        print_json_close(p);
    } else {
        why_print(why);
    }
}

static enum exit_code run_why(struct session *session, const void *values,
                              const char **args, size_t n_args, struct err *err)
{
    struct why why = {.session = session, .name = args[0]};
    enum exit_code code = EXIT_OK;

    (void)values;
    (void)n_args;
    if (session_discover(session, err) != 0) {
        return exit_code_of(err->code);
    }
    read_journals(&why);
    why.loss = event_history_loss(&why.history);
    find_current_state(&why);
    if (why.n_journals == 0 && !why.is_known) {
        *err = why.err;
        code = exit_code_of(err->code);
    } else {
        print(&why);
        code = why.loss == NULL && why.hold == NULL && why.key == NULL ? EXIT_CONDITION
                                                                       : EXIT_OK;
    }
    event_history_close(&why.history);
    sources_close(&why.sources);
    return code;
}

const struct command command_why = {
    .name = "why",
    .args = "NAME",
    .summary = "explain why a lock, election or leased key was lost",
    .details =
        "Reads the diagnostic journals of all members and reports the most recent\n"
        "loss: its time, holder and cause, what happened to the members at that\n"
        "time, and the current holder. NAME is a key, or a lock or election of\n"
        "kvctl, libkvd or etcd's lock and election services.\n\n"
        "Exits with code 4 if NAME is not held and the journals record no loss.\n"
        "Requires read permission on the lock's keys.\n\n"
        "Example:\n"
        "  kvctl why /locks/app/cron/report\n",
    .output = OUTPUT_NO_TABLE,
    .options_size = 1,
    .args_min = 1,
    .args_max = 1,
    .run = run_why,
};
