#include "node/watch/watch_census.h"

#include "node/node_parts.h"

static struct watch_census_span span_of_list(struct list *head)
{
    return list_empty(head) ? (struct watch_census_span){0}
                            : (struct watch_census_span){head->next, head->prev};
}

static void span_skip(struct watch_census_span *span, const struct list *item)
{
    if (span->next == item) {
        span->next = item == span->last ? NULL : item->next;
    } else if (span->last == item) {
        span->last = item->prev;
    }
}

void watch_census_open(struct watch_census *census, struct watch_scheduler *watching)
{
    *census = (struct watch_census){.streams = span_of_list(&watching->streams)};
    list_add_tail(&watching->censuses, &census->link);
}

bool watch_census_next(struct watch_census *census, const struct watcher **out)
{
    *out = NULL;
    if (census->watchers.next != NULL) {
        *out = container_of(census->watchers.next, struct watcher, link);
        span_skip(&census->watchers, census->watchers.next);
        return true;
    }
    if (census->streams.next == NULL) {
        return false;
    }
    census->stream = container_of(census->streams.next, struct watch_stream, link);
    census->watchers = span_of_list(&census->stream->all);
    span_skip(&census->streams, census->streams.next);
    return true;
}

void watch_census_close(struct watch_census *census)
{
    if (census->link.next != NULL) {
        list_del(&census->link);
    }
}

void watch_census_skip_stream(struct watch_stream *stream)
{
    LIST_FOREACH (pos, &stream->node->watching.censuses) {
        struct watch_census *census = container_of(pos, struct watch_census, link);

        span_skip(&census->streams, &stream->link);
        if (census->stream == stream) {
            census->stream = NULL;
            census->watchers = (struct watch_census_span){0};
        }
    }
}

void watch_census_skip_watcher(struct watcher *watcher)
{
    LIST_FOREACH (pos, &watcher->stream->node->watching.censuses) {
        span_skip(&container_of(pos, struct watch_census, link)->watchers,
                  &watcher->link);
    }
}
