/* Merges two sorted, paginated key lists. Keys are compared without their prefixes, which
 * may differ between the sides. */
#include "cli/mirror/diff.h"

#include "cli/mirror/scope.h"
#include "cli/pages.h"

struct cursor {
    struct side *side;
    struct pages pages;
    struct arena arena; /* holds the range */
    const Etcdserverpb__RangeResponse *page;
    size_t at;
    const Mvccpb__KeyValue *kv; /* NULL: end of the keys */
    struct slice name;          /* the key without the prefix */
};

static void open_cursor(struct cursor *c, struct side *side, int64_t revision)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    struct key_range range;

    *c = (struct cursor){.side = side};
    arena_init(&c->arena, LIMIT_CLIENT_ARENA);
    range = key_range_of_prefix(side->prefix, &c->arena);
    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = revision;
    pages_open(&c->pages, side->client, &request);
    c->pages.page_bytes = SIDE_PAGE_BYTES;
}

static void close_cursor(struct cursor *c)
{
    pages_close(&c->pages);
    arena_close(&c->arena);
}

static int next_page(struct cursor *c, struct err *err)
{
    int rc = pages_next(&c->pages, &c->page, err);

    c->at = 0;
    c->side->n_pages += c->page != NULL;
    if (rc != 0) {
        rc = side_page_code(rc, err);
        return err_prefix(err, rc, "%s", c->side->role);
    }
    return 0;
}

/* Advances to the next key that is not mirror metadata. */
static int step(struct cursor *c, struct err *err)
{
    for (;;) {
        while (c->page == NULL || c->at == c->page->n_kvs) {
            int rc = next_page(c, err);

            if (rc != 0 || c->page == NULL) {
                c->kv = NULL;
                return rc;
            }
        }
        c->kv = c->page->kvs[c->at++];
        c->name = slice_of(c->kv->key.data + c->side->prefix.len,
                           c->kv->key.len - c->side->prefix.len);
        if (!scope_is_own(api_slice(c->kv->key))) {
            return 0;
        }
    }
}

/* Returns a negative value if the source's key comes first. */
static int order(const struct cursor *from, const struct cursor *to)
{
    if (from->kv == NULL || to->kv == NULL) {
        return from->kv == NULL ? 1 : -1;
    }
    return slice_cmp(from->name, to->name);
}

static int merge(struct cursor *from, struct cursor *to, diff_cb cb, void *owner,
                 struct err *err)
{
    int rc = step(from, err);

    rc = rc == 0 ? step(to, err) : rc;
    while (rc == 0 && (from->kv != NULL || to->kv != NULL)) {
        int first = order(from, to);

        rc = cb(owner, first <= 0 ? from->kv : NULL, first >= 0 ? to->kv : NULL, err);
        if (rc == 0 && first <= 0) {
            rc = step(from, err);
        }
        if (rc == 0 && first >= 0) {
            rc = step(to, err);
        }
    }
    return rc;
}

int diff_run(struct side *from, int64_t from_revision, struct side *to,
             int64_t to_revision, diff_cb cb, void *owner, struct err *err)
{
    struct cursor one, other;
    int rc;

    open_cursor(&one, from, from_revision);
    open_cursor(&other, to, to_revision);
    rc = merge(&one, &other, cb, owner, err);
    close_cursor(&one);
    close_cursor(&other);
    return rc;
}

int diff_scan(struct side *from, diff_cb cb, void *owner, struct err *err)
{
    struct cursor cursor;
    int rc = 0;

    open_cursor(&cursor, from, 0);
    while (rc == 0 && (rc = step(&cursor, err)) == 0 && cursor.kv != NULL) {
        rc = cb(owner, cursor.kv, NULL, err);
    }
    close_cursor(&cursor);
    return rc;
}

bool diff_is_equal(const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to)
{
    return from->lease == to->lease &&
           slice_eq(api_slice(from->value), api_slice(to->value));
}
