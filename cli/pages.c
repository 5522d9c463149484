/* Paging. The first page fixes the revision; each next one begins behind the last key.
 * The number of keys asked for follows from the size of the page before; one that is too
 * large to come is asked for again in parts. Fails as the calls do, and when the revision
 * is compacted away meanwhile. */
#include "cli/pages.h"

#include "base/limits.h"
#include "base/minmax.h"
#include "cli/lib/refusal.h"
#include "cli/print/key_range.h"

#define PAGE_KEYS_FIRST 64
#define PAGE_KEYS_ONLY  4096 /* first page without values */
#define KEY_BYTES       256  /* at least, as far as the number of keys of a page goes */
#define GROWTH_MAX      16   /* from one page to the next: values may get larger */

void pages_open(struct pages *pages, struct client *client,
                const Etcdserverpb__RangeRequest *request)
{
    *pages = (struct pages){
        .client = client,
        .request = *request,
        .left = request->limit > 0 ? request->limit : -1,
        .page_bytes = PAGE_BYTES,
        .page_keys = request->keys_only ? PAGE_KEYS_ONLY : PAGE_KEYS_FIRST,
        .paged = request->range_end.len > 0 && !request->count_only &&
                 request->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
                 request->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND,
    };
    arena_init(&pages->arena, LIMIT_CLIENT_ARENA);
    arena_init(&pages->keys, LIMIT_CLIENT_ARENA);
}

void pages_open_keys(struct pages *pages, struct client *client, struct slice prefix,
                     int64_t rev, struct arena *arena)
{
    struct key_range range = key_range_of_prefix(prefix, arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;

    request.key = range.key;
    request.range_end = range.range_end;
    request.revision = rev;
    request.keys_only = true;
    pages_open(pages, client, &request);
}

void pages_close(struct pages *pages)
{
    arena_close(&pages->arena);
    arena_close(&pages->keys);
}

/* The request that continues behind the last key of a page. */
static void continue_behind(struct pages *pages, const Etcdserverpb__RangeResponse *page)
{
    const ProtobufCBinaryData *last = &page->kvs[page->n_kvs - 1]->key;
    uint8_t *key;

    arena_reset(&pages->keys);
    key = arena_alloc(&pages->keys, last->len + 1);
    memcpy(key, last->data, last->len);
    key[last->len] = 0;
    pages->request.key = (ProtobufCBinaryData){.len = last->len + 1, .data = key};
    if (pages->request.revision == 0 && page->header != NULL) {
        pages->request.revision = page->header->revision;
    }
}

/* As many keys as would have made the page before a full one. */
static void adapt_size(struct pages *pages)
{
    uint64_t keys = (uint64_t)pages->page_keys;
    uint64_t fit = keys * pages->page_bytes / pages->arena.used;
    uint64_t most = u64_min(keys * GROWTH_MAX, pages->page_bytes / KEY_BYTES);

    pages->page_keys = (int64_t)u64_max(u64_min(fit, most), 1);
}

static bool is_too_large(int rc, const struct err *err)
{
    return rc == ERR_TOO_BIG ||
           (rc == ERR_REFUSED && (refusal_in(err) == REFUSAL_RESPONSE_TOO_LARGE ||
                                  refusal_in(err) == REFUSAL_RESPONSE_OVER_LIMIT));
}

static int ask(struct pages *pages, Etcdserverpb__RangeResponse **res, struct err *err)
{
    for (;;) {
        int rc;

        arena_reset(&pages->arena);
        if (pages->paged) {
            pages->request.limit = pages->left >= 0 && pages->left < pages->page_keys
                                       ? pages->left
                                       : pages->page_keys;
        }
        rc = client_call(pages->client, &client_range, &pages->request.base,
                         &pages->arena, res, err);
        if (!pages->paged || pages->request.limit <= 1 || !is_too_large(rc, err)) {
            return rc;
        }
        pages->page_keys = pages->request.limit / GROWTH_MAX + 1;
    }
}

int pages_next(struct pages *pages, const Etcdserverpb__RangeResponse **page,
               struct err *err)
{
    Etcdserverpb__RangeResponse *res;
    int rc;

    *page = NULL;
    if (pages->ended) {
        return 0;
    }
    rc = ask(pages, &res, err);
    if (rc != 0) {
        return rc;
    }
    if (pages->seen == 0) {
        pages->count = res->count;
        pages->revision = res->header != NULL ? res->header->revision : 0;
    } else if (res->header != NULL) {
        res->header->revision = pages->revision;
    }
    res->count = pages->count;
    pages->seen += (int64_t)res->n_kvs;
    pages->left -= pages->left > 0 ? (int64_t)res->n_kvs : 0;
    pages->ended = !pages->paged || !res->more || pages->left == 0 || res->n_kvs == 0;
    if (!pages->ended) {
        continue_behind(pages, res);
        adapt_size(pages);
    }
    *page = res;
    return 0;
}

void pages_skip_to(struct pages *pages, struct slice from, int64_t keys)
{
    arena_reset(&pages->keys);
    pages->request.key = binary_dup(&pages->keys, from);
    pages->page_keys = i64_min(pages->page_keys, keys);
}
