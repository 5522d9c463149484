/* A fake resolver with configurable addresses, and names whose lookup blocks until the
 * test releases it. */
#ifndef KVD_TESTS_UNIT_BASE_NAME_SERVICE_H
#define KVD_TESTS_UNIT_BASE_NAME_SERVICE_H

#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

static struct {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    char answer[256]; /* space-separated addresses of every name; "": none */
    int n_asked;
    int n_asking;
    int n_asking_max;
    int hang; /* lookups of names that start with "slow" block */
} service = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER};

static void service_set(const char *answer, int hang)
{
    pthread_mutex_lock(&service.lock);
    snprintf(service.answer, sizeof(service.answer), "%s", answer);
    service.hang = hang;
    pthread_cond_broadcast(&service.changed);
    pthread_mutex_unlock(&service.lock);
}

static void service_wait(const char *name, char answer[256])
{
    pthread_mutex_lock(&service.lock);
    service.n_asked++;
    service.n_asking++;
    if (service.n_asking > service.n_asking_max) {
        service.n_asking_max = service.n_asking;
    }
    pthread_cond_broadcast(&service.changed);
    while (service.hang && strncmp(name, "slow", 4) == 0) {
        pthread_cond_wait(&service.changed, &service.lock);
    }
    service.n_asking--;
    strcpy(answer, service.answer);
    pthread_mutex_unlock(&service.lock);
}

/* Waits until a lookup blocks. */
static inline void service_wait_asked(void)
{
    pthread_mutex_lock(&service.lock);
    while (service.n_asking == 0) {
        pthread_cond_wait(&service.changed, &service.lock);
    }
    pthread_mutex_unlock(&service.lock);
}

/* Overrides libc's function. */
int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
                struct addrinfo **found)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    struct addrinfo **end = found;
    struct addrinfo numeric = *hints;
    char answer[256];
    char *rest = answer;
    char *one;
    int rc;

    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    numeric.ai_flags |= AI_NUMERICHOST;
    rc = real(name, port, &numeric, found);
    if (rc == 0 || (hints->ai_flags & AI_NUMERICHOST)) {
        return rc;
    }
    service_wait(name, answer);
    *found = NULL;
    while ((one = strtok_r(rest, " ", &rest)) != NULL) {
        if (real(one, port, hints, end) != 0) {
            return EAI_FAIL;
        }
        end = &(*end)->ai_next;
    }
    return *found != NULL ? 0 : EAI_NONAME;
}

#endif
