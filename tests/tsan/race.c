/* The ThreadSanitizer canary: two threads increment one counter. With the argument
 * "locked" they hold a mutex; otherwise they race. With "waiting", the second thread
 * releases the mutex only in a timed wait. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <time.h>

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

static int wait_for_first(void)
{
    static pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    const struct timespec past = {0};
    pthread_t thread;

    locked = true;
    pthread_mutex_lock(&mutex);
    if (pthread_create(&thread, NULL, run_first, NULL) != 0) {
        return 1;
    }
    while (counter == 0) {
        pthread_cond_timedwait(&never, &mutex, &past);
    }
    pthread_mutex_unlock(&mutex);
    return pthread_join(thread, NULL);
}

int main(int argc, char **argv)
{
    pthread_t thread;

    if (argc > 1 && strcmp(argv[1], "waiting") == 0) {
        return wait_for_first();
    }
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
