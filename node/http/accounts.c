/* Accounts are reference-counted and found by the user's name. */
#include "node/http/accounts.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "wire/wire.h"

static void account_init(struct account *account, struct accounts *all, const char *user)
{
    *account = (struct account){.all = all, .user = user};
    list_init(&account->flows);
    list_init(&account->long_reads);
}

void accounts_init(struct accounts *accounts)
{
    *accounts = (struct accounts){0};
    account_init(&accounts->anonymous, accounts, NULL);
}

void accounts_close(struct accounts *accounts)
{
    CHECK(accounts->by_user.n == 0);
    CHECK(accounts->oversized == 0);
    map_close(&accounts->by_user);
}

bool account_is_of(const struct account *account, const char *user)
{
    return account->user == NULL || user == NULL ? account->user == user
                                                 : strcmp(account->user, user) == 0;
}

struct account *account_hold(struct account *account)
{
    account->holds++;
    return account;
}

struct account *accounts_hold(struct accounts *accounts, const char *user)
{
    struct account *account;
    uint64_t hash;
    size_t size;

    if (user == NULL) {
        return account_hold(&accounts->anonymous);
    }
    hash = map_hash_bytes(&accounts->by_user, slice_str(user));
    for (struct map_link *at = map_first(&accounts->by_user, hash); at != NULL;
         at = map_next(at)) {
        account = container_of(at, struct account, by_user);
        if (account_is_of(account, user)) {
            return account_hold(account);
        }
    }
    size = strlen(user) + 1;
    account = mem_alloc(sizeof(*account) + size);
    account_init(account, accounts, memcpy(account + 1, user, size));
    map_add(&accounts->by_user, &account->by_user, hash);
    return account_hold(account);
}

void account_drop(struct account *account)
{
    if (account == NULL || --account->holds > 0 || account->user == NULL) {
        return;
    }
    CHECK(account->received == 0);
    CHECK(account->unsent == 0);
    CHECK(account->n_watchers == 0);
    if (account->all->crowded == account) {
        account->all->crowded = NULL;
    }
    map_remove(&account->all->by_user, &account->by_user);
    free(account);
}

bool account_may_grow(const struct account *account, size_t own, size_t used, size_t max)
{
    return account->user == NULL || pool_user_may_grow(own, used < max ? max - used : 0);
}

void account_set_oversized(struct account *account, size_t *part, size_t bytes)
{
    size_t change = bytes - *part; /* modulo 2^64, so that it also shrinks */

    account->all->n_oversized -= account->oversized > 0;
    account->oversized += change;
    account->all->n_oversized += account->oversized > 0;
    account->all->oversized += change;
    *part = bytes;
}
