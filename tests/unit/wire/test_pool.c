#include "wire/pool.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define MAX (64 * MIB)

/* Takes piece by piece until no more is allowed. */
static void take_all(struct pool *pool, struct pool_share *share, size_t piece)
{
    size_t part = 0;

    while (pool_allows(pool, share->own + piece, pool_user_held(share))) {
        pool_set(pool, share, &part, part + piece);
    }
}

Test(pool, totals_follow_random_changes_and_moves_between_users)
{
    enum { SHARES = 6, USERS = 2 };
    struct pool pool = {.max = MAX};
    struct pool_share shares[SHARES] = {0};
    size_t parts[SHARES][2] = {0};
    size_t users[USERS] = {0};
    unsigned seed = 1;

    for (int step = 0; step < 5000; step++) {
        size_t i = (size_t)rand_r(&seed) % SHARES;
        size_t user = (size_t)rand_r(&seed) % (USERS + 1);
        size_t counted = 0;
        size_t sums[USERS + 1] = {0};

        pool_set(&pool, &shares[i], &parts[i][step % 2],
                 (size_t)rand_r(&seed) % (MAX / 4));
        pool_move(&pool, &shares[i], user < USERS ? &users[user] : NULL);

        for (size_t j = 0; j < SHARES; j++) {
            cr_assert_eq(shares[j].own, parts[j][0] + parts[j][1]);
            sums[shares[j].user != NULL ? shares[j].user - users : USERS] +=
                shares[j].own;
        }
        for (size_t j = 0; j < USERS; j++) {
            cr_assert_eq(users[j], sums[j]);
            counted += sums[j] < MAX / 4 * 3 ? sums[j] : MAX / 4 * 3;
        }
        counted += sums[USERS];
        cr_assert_eq(pool.held, sums[0] + sums[1] + sums[USERS]);
        cr_assert_eq(pool_left(&pool), counted < MAX ? MAX - counted : 0);
    }
}

Test(pool, who_takes_all_leaves_as_much_for_others)
{
    struct pool pool = {.max = MAX};
    struct pool_share share = {0};

    take_all(&pool, &share, 64 * KIB);
    cr_assert_leq(share.own, MAX / 2);
    cr_assert_geq(share.own, MAX / 2 - MIB);
}

Test(pool, many_who_take_all_leave_room_for_one_more)
{
    struct pool pool = {.max = MAX};
    struct pool_share shares[30] = {0};
    struct pool_share late = {0};

    for (size_t i = 0; i < 30; i++) {
        take_all(&pool, &shares[i], 64 * KIB);
    }
    cr_assert(pool_is_short(&pool));
    cr_assert_lt(pool.held, MAX + 30 * LIMIT_CLIENT_SMALL);
    take_all(&pool, &late, 1000);
    cr_assert_geq(late.own, LIMIT_CLIENT_SMALL - 1000);
}

Test(pool, a_user_with_any_number_of_connections_leaves_a_quarter)
{
    struct pool pool = {.max = MAX};
    size_t careless = 0;
    size_t other = 0;

    for (size_t i = 0; i < 2000; i++) {
        take_all(&pool, &(struct pool_share){.user = &careless}, 64 * KIB);
    }
    cr_assert_gt(careless, MAX, "each connection may hold a little");
    cr_assert_eq(pool_room(&pool, &(struct pool_share){.user = &careless}), 0);
    cr_assert_eq(pool_left(&pool), MAX / 4);
    cr_assert_geq(pool_room(&pool, &(struct pool_share){.user = &other}), 6 * MIB);
}

Test(pool, who_holds_little_may_hold_it_when_all_is_taken)
{
    struct pool pool = {.max = MAX, .held = 3 * MAX};

    cr_assert(pool_allows(&pool, LIMIT_CLIENT_SMALL, 3 * MAX));
    cr_assert_not(pool_allows(&pool, LIMIT_CLIENT_SMALL + 1, 0));
}
