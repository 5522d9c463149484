#include "node/io/io_queue.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <string.h>

#include "base/limits.h"

#define MESSAGES  20000
#define LEN_MAX   700
#define FULL      (16 * KIB)
#define BATCH_MAX 8

static struct io_queue queue;
static uint32_t n_taken;

static void open_queue(void)
{
    io_queue_init(&queue);
}

static void close_queue(void)
{
    io_queue_close(&queue);
}

TestSuite(io_queue, .init = open_queue, .fini = close_queue, .timeout = 120);

static void add(uint32_t number)
{
    memset(io_queue_add(&queue, &queue, number, number % LEN_MAX), (uint8_t)number,
           number % LEN_MAX);
}

static void expect_next(void *owner, struct io_message message, struct slice payload)
{
    bool is_right = message.conn == &queue && message.kind == n_taken &&
                    payload.len == n_taken % LEN_MAX;

    for (size_t i = 0; is_right && i < payload.len; i++) {
        is_right = payload.ptr[i] == (uint8_t)n_taken;
    }
    if (!is_right) {
        cr_assert_fail("message %u", n_taken);
    }
    n_taken++;
}

Test(io_queue, only_published_messages_are_taken)
{
    add(0);
    io_queue_take(&queue, expect_next, NULL);
    cr_assert_eq(n_taken, 0);

    cr_assert(io_queue_publish(&queue));
    add(1);
    cr_assert_not(io_queue_publish(&queue));
    add(2);
    io_queue_take(&queue, expect_next, NULL);
    cr_assert_eq(n_taken, 2);
    cr_assert_eq(io_queue_waiting(&queue), 0);
}

static void *produce(void *arg)
{
    for (uint32_t i = 0; i < MESSAGES; i++) {
        add(i);
        if (i % BATCH_MAX == 0 || i % 5 == 0 || i == MESSAGES - 1) {
            io_queue_publish(&queue);
        }
        if (io_queue_waiting(&queue) >= FULL) {
            io_queue_await_empty(&queue);
        }
    }
    return NULL;
}

Test(io_queue, a_waiting_producer_bounds_the_queue_and_order_is_kept)
{
    size_t most = 0;
    pthread_t producer;

    cr_assert_eq(pthread_create(&producer, NULL, produce, NULL), 0);
    while (n_taken < MESSAGES) {
        size_t waiting = io_queue_waiting(&queue);

        most = waiting > most ? waiting : most;
        io_queue_take(&queue, expect_next, NULL);
        sched_yield();
    }
    pthread_join(producer, NULL);

    cr_assert_lt(most, FULL + BATCH_MAX * (LEN_MAX + sizeof(struct io_message)));
}

Test(io_queue, release_ends_the_waiting)
{
    pthread_t producer;

    cr_assert_eq(pthread_create(&producer, NULL, produce, NULL), 0);
    while (io_queue_waiting(&queue) < FULL) {
        sched_yield();
    }
    io_queue_release(&queue);
    pthread_join(producer, NULL);

    io_queue_take(&queue, expect_next, NULL);
    cr_assert_eq(n_taken, MESSAGES);
}
