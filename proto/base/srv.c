#include "base/srv.h"

#include <netdb.h>
#include <resolv.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define ANSWER_BYTES 65535 /* maximum size of a DNS response */
#define TRY_SECONDS  2     /* per name server and attempt */
#define TRIES        2
#define FIXED_BYTES  6 /* priority, weight, port; a name follows */

/* Inserts after all records of the same priority; name servers shuffle those. */
static void insert(struct srv_record *out, size_t n, const struct srv_record *record)
{
    while (n > 0 && out[n - 1].priority > record->priority) {
        out[n] = out[n - 1];
        n--;
    }
    out[n] = *record;
}

static int read_record(const ns_msg *message, const ns_rr *rr, struct srv_record *out)
{
    const uint8_t *data = ns_rr_rdata(*rr);

    if (ns_rr_rdlen(*rr) <= FIXED_BYTES ||
        ns_name_uncompress(ns_msg_base(*message), ns_msg_end(*message),
                           data + FIXED_BYTES, out->host, sizeof(out->host)) < 0) {
        return ERR_CORRUPT;
    }
    out->priority = (uint16_t)ns_get16(data);
    snprintf(out->port, sizeof(out->port), "%u", ns_get16(data + 4));
    return 0;
}

int srv_read(const uint8_t *answer, size_t len, struct srv_record *out, size_t max,
             struct err *err)
{
    size_t n = 0;
    ns_msg message;
    ns_rr rr;

    if (ns_initparse(answer, (int)len, &message) != 0) {
        return err_set(err, ERR_CORRUPT, "invalid response from the name server");
    }
    for (int i = 0; i < ns_msg_count(message, ns_s_an); i++) {
        struct srv_record record;

        if (ns_parserr(&message, ns_s_an, i, &rr) != 0 ||
            (ns_rr_type(rr) == ns_t_srv && read_record(&message, &rr, &record) != 0)) {
            return err_set(err, ERR_CORRUPT, "invalid response from the name server");
        }
        /* A single dot means that the service is not offered. Other record types are
         * aliases. */
        if (ns_rr_type(rr) != ns_t_srv || record.host[0] == '\0' ||
            strcmp(record.host, ".") == 0) {
            continue;
        }
        if (n == max) {
            return err_set(err, ERR_TOO_BIG, "more than %zu records", max);
        }
        insert(out, n++, &record);
    }
    return n > 0 ? (int)n : err_set(err, ERR_NOT_FOUND, "no such records");
}

static int query(const char *name, uint8_t *answer, struct err *err)
{
    struct __res_state state = {0};
    uint8_t wire[NS_MAXCDNAME];
    int len;

    if (ns_name_pton(name, wire, sizeof(wire)) < 0) {
        return err_set(err, ERR_INVALID, "not a valid DNS name");
    }
    if (res_ninit(&state) != 0) {
        return err_set(err, ERR_NETWORK, "/etc/resolv.conf cannot be used");
    }
    state.retrans = TRY_SECONDS;
    state.retry = TRIES;
    len = res_nsearch(&state, name, ns_c_in, ns_t_srv, answer, ANSWER_BYTES);
    if (len < 0) {
        bool none = state.res_h_errno == HOST_NOT_FOUND || state.res_h_errno == NO_DATA;

        len = none ? err_set(err, ERR_NOT_FOUND, "no such records")
                   : err_set(err, ERR_NETWORK, "no name server could answer");
    }
    res_nclose(&state);
    return len;
}

int srv_lookup(const char *service, const char *suffix, const char *domain,
               struct srv_record *out, size_t max, struct err *err)
{
    bool has_suffix = suffix != NULL && suffix[0] != '\0';
    char *name = mem_printf("_%s%s%s._tcp.%s", service, has_suffix ? "-" : "",
                            has_suffix ? suffix : "", domain);
    uint8_t *answer = mem_alloc(ANSWER_BYTES);
    int rc = query(name, answer, err);

    if (rc >= 0) {
        rc = srv_read(answer, (size_t)rc, out, max, err);
    }
    if (rc < 0) {
        err_prefix(err, rc, "SRV records %s", name);
    }
    free(answer);
    free(name);
    return rc;
}
