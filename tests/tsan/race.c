/* The ThreadSanitizer canary: two threads increment one counter. With the argument
 * "locked" they hold a mutex; otherwise they race. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static bool locked;
static int counter;
static atomic_bool first_done;

static void increment(void)
{
    if (locked) {
        pthread_mutex_lock(&mutex);
    }
    counter++;
    if (locked) {
        pthread_mutex_unlock(&mutex);
    }
}

static void *run_first(void *unused)
{
    increment();
    atomic_store_explicit(&first_done, true, memory_order_relaxed);
    return NULL;
}

int main(int argc, char **argv)
{
    pthread_t thread;

    locked = argc > 1 && strcmp(argv[1], "locked") == 0;
    if (pthread_create(&thread, NULL, run_first, NULL) != 0) {
        return 1;
    }
    /* The sanitizer can miss simultaneous accesses. A relaxed flag separates them in time
     * without synchronizing them. */
    while (!atomic_load_explicit(&first_done, memory_order_relaxed)) {
    }
    increment();
    pthread_join(thread, NULL);
    return counter == 2 ? 0 : 1;
}
