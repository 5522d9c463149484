/* Concurrent name lookups, and which of them block each other. */
#include "base/lookup.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/base/name_service.h"

#define PATIENCE_MS 5000

static struct sockaddr_storage worked;

static struct lookup *ask(const char *name)
{
    struct lookup *lookup = lookup_begin(name, &worked);

    cr_assert_not_null(lookup);
    return lookup;
}

static void wait_done(struct lookup *lookup)
{
    struct pollfd p = {.fd = lookup_fd(lookup), .events = POLLIN};

    if (!lookup_is_finished(lookup)) {
        cr_assert_eq(poll(&p, 1, PATIENCE_MS), 1, "the lookup timed out");
        cr_assert(lookup_is_finished(lookup));
    }
}

static const char *first_of(struct lookup *lookup)
{
    static char text[INET_ADDRSTRLEN];
    const char *why;
    const struct addrinfo *found;

    wait_done(lookup);
    found = lookup_found(lookup, &why);
    if (found == NULL) {
        return why;
    }
    inet_ntop(AF_INET, &((struct sockaddr_in *)found->ai_addr)->sin_addr, text,
              sizeof(text));
    return text;
}

static struct sockaddr_storage address_of(const char *text)
{
    struct sockaddr_storage address = {.ss_family = AF_INET};

    inet_pton(AF_INET, text, &((struct sockaddr_in *)&address)->sin_addr);
    return address;
}

Test(lookup, one_lookup_serves_all_callers)
{
    struct lookup *asked[5];

    service_set("10.1.1.1", true);
    for (int i = 0; i < 5; i++) {
        asked[i] = ask(i % 2 == 0 ? "slow.test" : "SLOW.test");
        cr_assert(!lookup_is_finished(asked[i]));
    }
    service_set("10.1.1.1", false);
    for (int i = 0; i < 5; i++) {
        cr_assert_str_eq(first_of(asked[i]), "10.1.1.1");
        lookup_end(asked[i]);
    }
    cr_assert_eq(service.n_asked, 1);
}

Test(lookup, a_slow_name_delays_no_other)
{
    struct lookup *slow;
    struct lookup *quick;

    service_set("10.1.1.2", true);
    slow = ask("slow.test");
    quick = ask("quick.test");

    cr_assert_str_eq(first_of(quick), "10.1.1.2");
    cr_assert(!lookup_is_finished(slow));
    lookup_end(quick);
    lookup_end(slow); /* process exit does not wait for it */
}

Test(lookup, a_result_is_reused_after_the_first_caller_gives_up)
{
    struct lookup *again;

    service_set("10.1.1.3", true);
    lookup_end(ask("slow.test"));
    again = ask("slow.test");
    service_set("10.1.1.3", false);

    cr_assert_str_eq(first_of(again), "10.1.1.3");
    lookup_end(again);
    again = ask("slow.test");
    cr_assert(lookup_is_finished(again));
    cr_assert_str_eq(first_of(again), "10.1.1.3");
    lookup_end(again);
    cr_assert_eq(service.n_asked, 1);
}

Test(lookup, threads_are_bounded_and_all_names_resolve, .timeout = 60)
{
    struct lookup *asked[3 * LOOKUP_THREADS];
    char name[32];

    service_set("10.1.1.4", true);
    for (int i = 0; i < 3 * LOOKUP_THREADS; i++) {
        snprintf(name, sizeof(name), "slow%d.test", i);
        asked[i] = ask(name);
    }
    pthread_mutex_lock(&service.lock);
    while (service.n_asking < LOOKUP_THREADS) {
        pthread_cond_wait(&service.changed, &service.lock);
    }
    pthread_mutex_unlock(&service.lock);
    usleep(50000); /* for any further thread */
    cr_assert_eq(service.n_asking_max, LOOKUP_THREADS);
    service_set("10.1.1.4", false);
    for (int i = 0; i < 3 * LOOKUP_THREADS; i++) {
        cr_assert_str_eq(first_of(asked[i]), "10.1.1.4");
        lookup_end(asked[i]);
    }
    cr_assert_leq(service.n_asking_max, LOOKUP_THREADS);
}

Test(lookup, a_name_without_addresses_reports_the_reason)
{
    struct lookup *lookup = ask("nobody.test");

    cr_assert_str_eq(first_of(lookup), gai_strerror(EAI_NONAME));
    lookup_end(lookup);
}

Test(lookup, the_working_address_is_kept_until_the_host_moves)
{
    struct sockaddr_storage address = address_of("10.1.1.5");
    struct lookup *lookup;

    service_set("10.1.1.4 10.1.1.5", false);
    lookup = ask("host.test");
    cr_assert_eq(worked.ss_family, AF_UNSPEC);
    wait_done(lookup);
    lookup_end(lookup);
    lookup_worked("host.test", &address);
    lookup_end(ask("host.test"));
    cr_assert(lookup_same_host((struct sockaddr *)&worked, (struct sockaddr *)&address));

    address = address_of("10.1.1.6"); /* as if it had been reassigned */
    lookup_worked("host.test", &address);
    lookup_end(ask("host.test"));
    cr_assert_eq(worked.ss_family, AF_UNSPEC);
}

Test(lookup, a_forked_child_resolves_again)
{
    struct lookup *parents;
    int status;
    pid_t child;

    service_set("10.1.1.7", true);
    parents = ask("slow.test");
    service_wait_asked(); /* from then on its thread holds no lock that the child needs */
    child = fork();
    if (child == 0) {
        service_set("10.1.1.7", false);
        _exit(strcmp(first_of(ask("quick.test")), "10.1.1.7") != 0);
    }
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert_eq(status, 0);
    service_set("10.1.1.7", false);
    cr_assert_str_eq(first_of(parents), "10.1.1.7");
    lookup_end(parents);
}
