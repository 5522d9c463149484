/* Holds locks and leases through libkvd (see stalls.py). */
#include <pthread.h>
#include <unistd.h>

#include "expect.h"

#define PARALLEL       20
#define WRITE_PAUSE_US 500000
#define TIMEOUT_MS     60000

struct order {
    char client[64];
    int ttl_s;
    int count;
};

static void on_lost(void *owner, const struct kvd_error *why)
{
    const struct order *order = owner;

    printf("lost %s %d %s\n", order->client, order->ttl_s, why->text);
}

static void hold_lock(struct order *order)
{
    struct kvd_lock_options options = {
        .ttl_s = order->ttl_s, .lost = on_lost, .lost_owner = order};
    struct kvd_lock *lock;
    char name[80];

    (void)snprintf(name, sizeof(name), "%s/%d", order->client, order->ttl_s);
    EXPECT(kvd_lock_acquire(client, kvd_str(name), &options, &lock, &err) == 0);
}

static void *hold_share(void *owner)
{
    const struct order *order = owner;
    struct kvd_lease_options options = {
        .ttl_s = order->ttl_s, .lost = on_lost, .owner = owner};
    struct kvd_lease *lease;

    for (int i = 0; i < order->count / PARALLEL; i++) {
        EXPECT(kvd_lease_open(client, &options, &lease, NULL) == 0);
    }
    return NULL;
}

static void hold_leases(struct order *order)
{
    pthread_t threads[PARALLEL];

    EXPECT(order->count % PARALLEL == 0);
    for (size_t i = 0; i < PARALLEL; i++) {
        EXPECT(pthread_create(&threads[i], NULL, hold_share, order) == 0);
    }
    for (size_t i = 0; i < PARALLEL; i++) {
        EXPECT(pthread_join(threads[i], NULL) == 0);
    }
}

/* The fault may fail a write. */
static void *write_forever(void *writer)
{
    while (usleep(WRITE_PAUSE_US) == 0) {
        (void)kvd_put(writer, kvd_str("/own"), kvd_str(""), NULL, NULL, NULL);
    }
    return NULL;
}

int main(void)
{
    static struct order orders[64];
    char endpoints[256], ttl[16], count[16];

    EXPECT(setvbuf(stdout, NULL, _IOLBF, 0) == 0);
    for (struct order *order = orders;
         scanf("%255s %63s %15s %15s", endpoints, order->client, ttl, count) == 4;
         order++) {
        EXPECT(order + 1 < orders + sizeof(orders) / sizeof(orders[0]));
        order->ttl_s = (int)strtol(ttl, NULL, 10);
        order->count = (int)strtol(count, NULL, 10);
        if (order == orders || strcmp(order->client, order[-1].client) != 0) {
            struct kvd_options options = login_options(endpoints);

            options.timeout_ms = TIMEOUT_MS;
            EXPECT(kvd_open(&options, &client, &err) == 0);
        }
        if (order->count == 0) {
            EXPECT(pthread_create(&(pthread_t){0}, NULL, write_forever, client) == 0);
        } else if (order->count == 1) {
            hold_lock(order);
        } else {
            hold_leases(order);
        }
        puts("held");
    }
    return 0;
}
