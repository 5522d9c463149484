/* The threads start quickly and stop slowly, at different shares, so that a steady load
 * does not alternate between the two. */
#include "node/io/io_load.h"

#define INLINE_WINDOW_NS   UINT64_C(25000000)
#define THREADED_WINDOW_NS UINT64_C(250000000)
#define START_PERCENT      20 /* of one core */
#define STOP_PERCENT       10
#define SMALL_CALL_NS      200000 /* of I/O work: several thread switches */
#define OVERLAP_PERCENT    25     /* fewer overlapping calls count as one client's */

bool io_load_is_due(const struct io_load *load, uint64_t now_ns)
{
    return now_ns - load->began.now_ns >=
           (load->wants_threads ? THREADED_WINDOW_NS : INLINE_WINDOW_NS);
}

void io_load_judge(struct io_load *load, struct io_sample sample)
{
    uint64_t span_ns = sample.now_ns - load->began.now_ns;
    uint64_t work_ns = sample.work_ns - load->began.work_ns;
    uint64_t n_calls = sample.n_calls - load->began.n_calls;
    uint64_t n_overlapping = sample.n_overlapping - load->began.n_overlapping;
    uint64_t percent = load->wants_threads ? STOP_PERCENT : START_PERCENT;
    bool is_lone = 100 * n_overlapping < OVERLAP_PERCENT * n_calls &&
                   work_ns <= SMALL_CALL_NS * n_calls;

    load->wants_threads = work_ns >= span_ns / 100 * percent && !is_lone;
    load->began = sample;
}
