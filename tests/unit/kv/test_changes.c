/* Who changed what: order, pages, what compaction leaves, and whose doing it was. */
#include "kv/sqlite/history.h"
#include "tests/unit/kv/auths.h"
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/leases.h"

static struct fixture fx;
static int n_turns; /* of the last request */

static void open_store(void)
{
    fixture_open(&fx);
}

static void close_store(void)
{
    fixture_close(&fx);
}

TestSuite(changes, .init = open_store, .fini = close_store);

static Kvd__V1__ChangesRequest *ask(const char *key, const char *end)
{
    Kvd__V1__ChangesRequest *req =
        message_new(&fx, &kvd__v1__changes_request__descriptor);

    req->key = bytes_of(&fx, key);
    req->range_end = end_of(&fx, end);
    return req;
}

static enum api_status run(const Kvd__V1__ChangesRequest *req,
                           Kvd__V1__ChangesResponse **out)
{
    struct kv_scan *scan = NULL;
    enum api_status status = kv_changes(fx.kv, req, &fx.arena, out, &scan);

    n_turns = 1 + (scan != NULL);
    if (scan != NULL) {
        while (kv_scan_step(scan, &status, (ProtobufCMessage **)out) == 0) {
            fixture_work(&fx);
            n_turns++;
        }
        kv_scan_close(scan);
    }
    return status;
}

/* "rev:key=value", "rev:key-" for a delete; with who: "(user@address)". */
static char *shown(const Kvd__V1__ChangesResponse *res, bool who)
{
    struct text text = {0};

    show(&text, "%s", "");
    for (size_t i = 0; i < res->n_changes; i++) {
        const Kvd__V1__Change *change = res->changes[i];

        show(&text, "%s%" PRId64 ":%.*s%s%.*s", i > 0 ? " " : "",
             change->kv->mod_revision, (int)change->kv->key.len, change->kv->key.data,
             change->deleted ? "-" : "=", (int)change->kv->value.len,
             change->kv->value.data);
        if (who) {
            show(&text, "(%s@%s)", change->user, change->address);
        }
    }
    return text.bytes;
}

static void expect_changes(const Kvd__V1__ChangesRequest *req, const char *changes)
{
    Kvd__V1__ChangesResponse *res = NULL;
    char *text;

    cr_assert_eq(run(req, &res), API_OK);
    text = shown(res, false);
    cr_expect_str_eq(text, changes);
    free(text);
}

static void come_from(const char *user, const char *address)
{
    act_as(&fx, user);
    fx.client->address = (char *)address;
}

/* ---- what is told ---- */

Test(changes, the_newest_come_first)
{
    put(&fx, "a", "1");
    put(&fx, "b", "1");
    put(&fx, "a", "2");
    remove_keys(&fx, "a", NULL);
    put(&fx, "a", "3");

    expect_changes(ask("a", NULL), "6:a=3 5:a- 4:a=2 2:a=1");
    expect_changes(ask("a", ""), "6:a=3 5:a- 4:a=2 3:b=1 2:a=1");
    expect_changes(ask("b", "c"), "3:b=1");
    expect_changes(ask("c", NULL), "");
}

Test(changes, a_txn_is_told_from_its_end)
{
    run_txn(&fx,
            txn_new(&fx, NULL, THEN(op_put(&fx, "a", "1"), op_put(&fx, "b", "1")), NULL));
    expect_changes(ask("a", "z"), "2:b=1 2:a=1");
}

Test(changes, whose_doing_it_was_survives_a_restart)
{
    Kvd__V1__ChangesResponse *res = NULL;
    char *text;

    fx.wall_ms = 1700000000123;
    come_from("alice", "10.0.0.7:51234");
    put(&fx, "a", "1");
    come_from("", "[fe80::1]:80");
    put(&fx, "a", "2");
    fx.client = NULL;
    put(&fx, "a", "3");
    fixture_reopen(&fx);

    cr_assert_eq(run(ask("a", NULL), &res), API_OK);
    text = shown(res, true);
    cr_expect_str_eq(text, "4:a=3(@) 3:a=2(@[fe80::1]) 2:a=1(alice@10.0.0.7)");
    cr_expect_eq(res->changes[2]->at_ms, 1700000000123);
    free(text);
    for (int i = 0; i < 3; i++) {
        cr_expect(kv_rescan_step(fx.kv));
    }
}

Test(changes, without_users_a_certificate_tells_who)
{
    Kvd__V1__ChangesResponse *res = NULL;

    come_from("", "10.0.0.7:51234");
    fx.client->certificate = (char *)"build7";
    put(&fx, "a", "1");
    fx.client->user = (char *)"alice";
    put(&fx, "a", "2");

    cr_assert_eq(run(ask("a", NULL), &res), API_OK);
    cr_expect_str_eq(res->changes[1]->user, "build7");
    cr_expect_str_eq(res->changes[0]->user, "alice");
}

Test(changes, the_end_of_a_lease_is_nobodys_doing)
{
    Kvd__V1__ChangesResponse *res = NULL;

    come_from("alice", "10.0.0.7:51234");
    cr_assert_eq(run_grant(&fx, 7, 2), API_OK);
    cr_assert_eq(run_put_lease(&fx, "a", 7), API_OK);
    pass(&fx, 3000);
    put(&fx, "b", "1");

    cr_assert_eq(run(ask("a", NULL), &res), API_OK);
    cr_assert_eq(res->n_changes, 2);
    cr_expect(res->changes[0]->deleted);
    cr_expect_str_eq(res->changes[0]->address, "");
    cr_expect_str_eq(res->changes[1]->address, "10.0.0.7");
}

Test(changes, as_of_a_revision)
{
    Kvd__V1__ChangesRequest *req = ask("a", "z");

    put(&fx, "a", "1");
    put(&fx, "b", "1");
    put(&fx, "a", "2");

    req->revision = 3;
    expect_changes(req, "3:b=1 2:a=1");
    req->revision = 5;
    cr_expect_eq(run(req, NULL), API_FUTURE_REV);
    cr_expect_eq(run(ask("", NULL), NULL), API_EMPTY_KEY);
}

Test(changes, only_what_made_the_present)
{
    Kvd__V1__ChangesRequest *req = ask("a", "z");

    put(&fx, "a", "1");
    put(&fx, "b", "1");
    put(&fx, "a", "2");
    remove_keys(&fx, "b", NULL);

    req->current = true;
    expect_changes(req, "4:a=2");
    req->revision = 3;
    expect_changes(req, "3:b=1 2:a=1");
    req->keys_only = true;
    expect_changes(req, "3:b= 2:a=");
}

/* A tombstone at the compacted revision itself stays: a watch from there sees it. */
Test(changes, what_compaction_removes_is_gone_at_once)
{
    put(&fx, "a", "1");
    put(&fx, "a", "2");
    put(&fx, "b", "1");
    remove_keys(&fx, "b", NULL);
    remove_keys(&fx, "a", NULL);
    put(&fx, "a", "3");

    cr_assert_eq(run_compact(&fx, 5), API_OK);
    expect_changes(ask("a", "z"), "7:a=3 6:a- 5:b- 3:a=2");
    cr_assert_eq(run_compact(&fx, 6), API_OK);
    expect_changes(ask("a", "z"), "7:a=3 6:a-");
    compact_fully(&fx, 7);
    expect_changes(ask("a", "z"), "7:a=3");
}

Test(changes, even_an_empty_reply_has_the_compact_revision)
{
    Kvd__V1__ChangesResponse *res = NULL;

    put(&fx, "a", "1");
    put(&fx, "a", "2");
    cr_assert_eq(run(ask("b", NULL), &res), API_OK);
    cr_assert_eq(res->compact_revision, 0);

    cr_assert_eq(run_compact(&fx, 3), API_OK);
    cr_assert_eq(run(ask("b", NULL), &res), API_OK);
    cr_assert_eq(res->compact_revision, 3);
}

/* ---- pages ---- */

static char *in_pages(Kvd__V1__ChangesRequest *req, int *n_pages)
{
    struct text text = {0};

    *n_pages = 0;
    do {
        Kvd__V1__ChangesResponse *res = NULL;
        char *page;

        cr_assert_eq(run(req, &res), API_OK);
        page = shown(res, false);
        show(&text, "%s%s", text.len > 0 && *page != '\0' ? " " : "", page);
        free(page);
        req->before = res->next;
        ++*n_pages;
    } while (req->before != 0);
    return text.bytes;
}

Test(changes, pages_fit_together)
{
    static const int64_t limits[] = {1, 2, 3, 5, 6};
    static const int pages[] = {5, 3, 2, 1, 1};

    for (int i = 0; i < 5; i++) {
        put(&fx, i % 2 == 0 ? "a" : "b", "v");
    }
    for (size_t i = 0; i < ARRAY_LEN(limits); i++) {
        Kvd__V1__ChangesRequest *req = ask("a", "z");
        char *text;
        int n;

        req->limit = limits[i];
        text = in_pages(req, &n);
        cr_expect_str_eq(text, "6:a=v 5:b=v 4:a=v 3:b=v 2:a=v");
        cr_expect_eq(n, pages[i], "limit %" PRId64 ": %d pages", limits[i], n);
        free(text);
    }
}

Test(changes, long_values_end_a_page)
{
    char *value = mem_zero(MIB + 1);
    Kvd__V1__ChangesResponse *res = NULL;

    memset(value, 'v', MIB);
    for (int i = 0; i < 5; i++) {
        put(&fx, "a", value);
    }
    free(value);

    cr_assert_eq(run(ask("a", NULL), &res), API_OK);
    cr_expect_eq(res->n_changes, 2);
    cr_expect_neq(res->next, 0);
}

/* ---- against a list of all that was ever done ---- */

#define N_KEYS    (2 * LIMIT_RANGE_WALK + 100) /* the walk takes several turns */
#define N_CHANGES 3000

struct done {
    int key;
    int64_t rev;
    bool deleted;
};

static struct done done[N_KEYS + N_CHANGES];
static size_t n_done;

static const char *name_of(int key)
{
    static char name[16];

    snprintf(name, sizeof(name), "%06d", key);
    return name;
}

static void fill(void)
{
    void **ops = arena_alloc(&fx.arena, (N_KEYS + 1) * sizeof(*ops));

    for (int i = 0; i < N_KEYS; i++) {
        ops[i] = op_put(&fx, name_of(i), "v");
        done[n_done++] = (struct done){i, 2, false};
    }
    ops[N_KEYS] = NULL;
    cr_assert_eq(run_txn(&fx, txn_new(&fx, NULL, ops, NULL)), API_OK);
}

static void change_some(int n)
{
    for (int i = 0; i < n; i++) {
        int key = (int)draw(draw(2) == 0 ? 20 : N_KEYS);
        bool deletes = draw(4) == 0;
        int64_t before = kv_revision(fx.kv);

        if (deletes) {
            remove_keys(&fx, name_of(key), NULL);
        } else {
            put(&fx, name_of(key), "v");
        }
        if (kv_revision(fx.kv) > before) {
            done[n_done++] = (struct done){key, before + 1, deletes};
        }
    }
}

/* Left by a compaction at that revision, and there at the other. */
static bool is_told(size_t i, int64_t compacted, int64_t rev)
{
    if (done[i].rev > rev) {
        return false;
    }
    if (done[i].rev >= compacted) {
        return true;
    }
    for (size_t k = i + 1; k < n_done; k++) {
        if (done[k].key == done[i].key && done[k].rev <= compacted) {
            return false;
        }
    }
    return !done[i].deleted;
}

static void compare(int from, int to, int64_t rev, int64_t limit)
{
    Kvd__V1__ChangesRequest *req = ask(name_of(from), NULL);
    Kvd__V1__ChangesResponse *res = NULL;
    size_t at = 0;

    req->range_end = bytes_of(&fx, name_of(to));
    req->revision = rev;
    req->limit = limit;
    req->keys_only = true;
    cr_assert_eq(run(req, &res), API_OK);
    for (size_t i = n_done; i-- > 0;) {
        const Mvccpb__KeyValue *pair;

        if (done[i].key < from || done[i].key >= to ||
            !is_told(i, kv_compact_revision(fx.kv), rev)) {
            continue;
        }
        if (at == res->n_changes) {
            cr_assert_neq(res->next, 0, "change %" PRId64 " is missing", done[i].rev);
            return;
        }
        pair = res->changes[at++]->kv;
        cr_assert_eq(pair->mod_revision, done[i].rev);
        cr_assert_eq(atoi(name_of(done[i].key)), done[i].key);
        cr_assert_eq(memcmp(pair->key.data, name_of(done[i].key), pair->key.len), 0);
    }
    cr_assert_eq(at, res->n_changes);
    cr_assert_eq(res->next, 0);
}

Test(changes, random_questions_are_answered_as_by_a_list, .timeout = 120)
{
    draw_seed();
    fill();
    for (int round = 0; round < 6; round++) {
        int64_t oldest;

        change_some(N_CHANGES / 6);
        if (round % 2 == 1) {
            oldest = kv_revision(fx.kv) - (int64_t)draw(200);
            if (round == 3) {
                compact_fully(&fx, oldest);
            } else {
                cr_assert_eq(run_compact(&fx, oldest), API_OK);
            }
        }
        oldest = kv_compact_revision(fx.kv) > 2 ? kv_compact_revision(fx.kv) : 2;
        for (int i = 0; i < 8; i++) {
            int from = (int)draw(i % 2 == 0 ? 20 : N_KEYS);
            int to = from + 1 + (int)draw(i % 2 == 0 ? 20 : N_KEYS);
            int64_t newest = kv_revision(fx.kv);

            compare(from, to, newest - (int64_t)draw((uint64_t)(newest - oldest + 1)),
                    1 + (int64_t)draw(LIMIT_CHANGES));
        }
    }
}

/* Compares all pages with the list, in which entry i is row i + 1. */
static void compare_pages(int from, int to, int64_t rev, bool current)
{
    static bool is_superseded[N_KEYS];
    int64_t compacted = current ? rev : kv_compact_revision(fx.kv);
    Kvd__V1__ChangesRequest *req = ask(name_of(from), NULL);
    Kvd__V1__ChangesResponse *res = NULL;
    size_t at = 0;

    memset(is_superseded, 0, sizeof(is_superseded));
    req->range_end = bytes_of(&fx, name_of(to));
    req->revision = rev;
    req->current = current;
    req->limit = LIMIT_CHANGES - (int64_t)draw(300);
    cr_assert_eq(run(req, &res), API_OK);
    for (size_t i = n_done; i-- > 0;) {
        const struct done *one = &done[i];
        bool is_kept = (!current && one->rev >= compacted) ||
                       (!is_superseded[one->key] && !one->deleted);

        is_superseded[one->key] |= one->rev <= compacted;
        if (!is_kept || one->rev > rev || one->key < from || one->key >= to) {
            continue;
        }
        if (at == res->n_changes) {
            cr_assert_gt(res->next, (int64_t)i + 1);
            req->before = res->next;
            cr_assert_eq(run(req, &res), API_OK);
            at = 0;
        }
        cr_assert_eq(res->changes[at]->kv->mod_revision, one->rev);
        cr_assert(slice_eq(api_slice(res->changes[at++]->kv->key),
                           slice_str(name_of(one->key))));
    }
    cr_assert_eq(at, res->n_changes);
    cr_assert_eq(res->next, 0);
}

Test(changes, all_pages_of_a_large_range_match_the_list, .timeout = 120)
{
    draw_seed();
    fill();
    for (int round = 0; round < 3; round++) {
        change_some(300);
        if (round == 1) {
            compact_fully(&fx, kv_revision(fx.kv) - 100);
        } else if (round == 2) {
            cr_assert_eq(run_compact(&fx, kv_revision(fx.kv) - 100), API_OK);
        }
        fx.kv->cold_every = round == 1 ? 2500 : 0;
        for (int current = 0; current < 2; current++) {
            compare_pages(1 + (int)draw(10), N_KEYS - (int)draw(10),
                          kv_revision(fx.kv) - (int64_t)draw(50), current);
            arena_reset(&fx.arena);
        }
    }
}

Test(changes, a_page_does_not_visit_every_key_of_a_large_range, .timeout = 120)
{
    Kvd__V1__ChangesRequest *req = ask("0", "1");

    fill();
    req->limit = 1;
    req->before = 5001;

    expect_changes(req, "2:004999=v");
    cr_expect_eq(n_turns, 2);
    remove_keys(&fx, "0", "1");
    expect_changes(req, "2:004999=v");
    cr_expect_eq(n_turns, 2, "also if all keys are deleted");
}

static void expect_damage_is_reported(const char *update)
{
    Kvd__V1__ChangesRequest *req;
    Kvd__V1__ChangesResponse *res;
    sqlite3 *conn;

    fill();
    fixture_reopen(&fx);
    cr_assert_eq(sqlite3_open(fx.path, &conn), SQLITE_OK);
    cr_assert_eq(sqlite3_exec(conn, update, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(conn);
    history_unpin(fx.kv);

    req = ask("0", "1");
    req->limit = 10;
    req->before = 5001;
    cr_expect_eq(run(req, &res), API_CORRUPT);
}

Test(changes, a_row_with_a_damaged_key_is_not_omitted, .timeout = 120)
{
    expect_damage_is_reported("UPDATE history SET key = x'7a' WHERE seq = 4998");
}

Test(changes, a_row_with_a_damaged_revision_is_not_omitted, .timeout = 120)
{
    expect_damage_is_reported("UPDATE history SET rev = 66 WHERE seq = 4998");
}

Test(changes, a_missing_row_is_not_omitted, .timeout = 120)
{
    expect_damage_is_reported("DELETE FROM history WHERE seq = 4998");
}

Test(changes, a_missing_row_at_the_start_of_a_page_is_not_omitted, .timeout = 120)
{
    expect_damage_is_reported("DELETE FROM history WHERE seq = 5000");
}

/* ---- what happens between the turns of a walk ---- */

Test(changes, compaction_during_the_walk_begins_it_anew, .timeout = 120)
{
    Kvd__V1__ChangesRequest *req = ask("000000", "");
    Kvd__V1__ChangesResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;

    fill();
    put(&fx, name_of(0), "v");
    put(&fx, name_of(0), "v");
    cr_assert_eq(kv_changes(fx.kv, req, &fx.arena, &res, &scan), API_OK);
    cr_assert_not_null(scan);
    compact_fully(&fx, 4);
    put(&fx, name_of(1), "v");
    while (kv_scan_step(scan, &status, (ProtobufCMessage **)&res) == 0) {
    }
    kv_scan_close(scan);

    cr_assert_eq(status, API_OK);
    cr_expect_eq(res->changes[0]->kv->mod_revision, 4, "what came later does not count");
    cr_expect_eq(res->changes[1]->kv->mod_revision, 2);
}

Test(changes, compaction_beyond_the_revision_ends_it, .timeout = 120)
{
    Kvd__V1__ChangesRequest *req = ask("000000", "");
    Kvd__V1__ChangesResponse *res = NULL;
    struct kv_scan *scan = NULL;
    enum api_status status;

    fill();
    req->revision = 2;
    put(&fx, name_of(0), "v");
    cr_assert_eq(kv_changes(fx.kv, req, &fx.arena, &res, &scan), API_OK);
    cr_assert_not_null(scan);
    compact_fully(&fx, 3);

    cr_expect_eq(kv_scan_step(scan, &status, (ProtobufCMessage **)&res), 1);
    cr_expect_eq(status, API_COMPACTED);
    kv_scan_close(scan);
}
