/* The syntax of the Trust service's requests, which may come from anybody. */
#ifndef KVD_NODE_RPC_ENROLL_REQUEST_H
#define KVD_NODE_RPC_ENROLL_REQUEST_H

#include <stdbool.h>

#include "api/status.h"
#include "trust.pb-c.h"

#define ENROLL_NAME_MAX 64 /* bytes; X.509 limits the length of a common name */

/* Checks everything that needs neither the state nor OpenSSL. */
enum api_status enroll_request_check(const Kvd__V1__EnrollRequest *req);

/* Whether a certificate can have this name. */
bool enroll_name_valid(const char *name);

/* "name-2" and so on. A long name is cut between two characters. */
void enroll_name_numbered(const char *name, unsigned number,
                          char out[ENROLL_NAME_MAX + 1]);

#endif
