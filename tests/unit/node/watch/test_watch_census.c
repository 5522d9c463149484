/* A census while streams and watchers come and go at random. */
#include "node/watch/watch_census.h"

#include <criterion/criterion.h>

#include "node/node_parts.h"
#include "tests/unit/kv/draw.h"

#define N_STREAMS  4
#define N_WATCHERS 24

static struct node node;
static struct watch_stream streams[N_STREAMS];
static struct watcher watchers[N_WATCHERS];
static int visits[N_WATCHERS];
static bool changed[N_WATCHERS];

static void arrange(void)
{
    watch_scheduler_init(&node.watching, 0);
    for (size_t i = 0; i < N_STREAMS; i++) {
        streams[i].node = &node;
        list_init(&streams[i].all);
        list_add_tail(&node.watching.streams, &streams[i].link);
    }
    for (size_t i = 0; i < N_WATCHERS; i++) {
        watchers[i].stream = &streams[draw(N_STREAMS)];
        list_add_tail(&watchers[i].stream->all, &watchers[i].link);
        visits[i] = 0;
        changed[i] = false;
    }
}

/* Removes a watcher, and sometimes puts a new one in its memory. */
static void replace_watcher(size_t i)
{
    watch_census_skip_watcher(&watchers[i]);
    list_del(&watchers[i].link);
    changed[i] = true;
    visits[i] = 0;
    if (draw(2) == 0) {
        list_add_tail(&watchers[i].stream->all, &watchers[i].link);
    }
}

static void end_stream(struct watch_stream *stream)
{
    watch_census_skip_stream(stream);
    list_del(&stream->link);
    for (size_t i = 0; i < N_WATCHERS; i++) {
        changed[i] |= watchers[i].stream == stream;
    }
}

Test(watch_census, visits_each_lasting_watcher_once_and_no_removed_one, .init = draw_seed)
{
    for (int round = 0; round < 300; round++) {
        struct watch_census census;
        const struct watcher *watcher;

        arrange();
        watch_census_open(&census, &node.watching);
        while (watch_census_next(&census, &watcher)) {
            if (watcher != NULL) {
                cr_assert(!list_empty(&watcher->link) &&
                          !list_empty(&watcher->stream->link));
                visits[watcher - watchers]++;
            }
            if (draw(2) == 0) {
                replace_watcher(draw(N_WATCHERS));
            } else if (draw(10) == 0) {
                end_stream(&streams[draw(N_STREAMS)]);
            }
        }
        watch_census_close(&census);

        for (size_t i = 0; i < N_WATCHERS; i++) {
            cr_assert(changed[i] ? visits[i] <= 1 : visits[i] == 1);
        }
    }
}
