/* The new member's address and ports, and its reachability in both directions. */
#ifndef KVD_CLI_SETUP_NETWORK_H
#define KVD_CLI_SETUP_NETWORK_H

#include <pthread.h>

#include "cli/setup/installation.h"

#define PROBE_SIZE 16

/* Validates the options, and moves a port from --address to the port options. */
int network_parse_options(struct installation *in, struct err *err);

/* Fills in the record's address, listen address and ports from the options or their
 * defaults. endpoints is the cluster's comma-separated list, or NULL for a new cluster.
 * Sends no packet, except to resolve names. */
int network_choose(struct installation *in, const char *endpoints, struct err *err);

/* Another IP address of the member's host name on which it must listen, or NULL. */
const char *network_second_listener(struct installation *in);

/* kvd certifies a listen address, but not ::. For that case, adds the current IP address
 * of the member's host name to its certificate, which keeps it when it is renewed. */
int network_certify_address(struct installation *in, struct err *err);

/* Fails unless the member could listen on both ports. */
int network_check_ports(struct installation *in, struct err *err);

/* Returns a listening socket, or a negative errno. */
int network_listen(const char *ip, int64_t port);

/* Whether the kernel permits a listener on this IP address, or on localhost. */
bool network_can_listen(const char *host);

/* Whether an interface has this IP address, or one of this name. */
bool network_is_local(struct installation *in, const char *host);

/* A port of 127.0.0.1 that was free a moment ago, or 0. */
int64_t network_spare_port(void);

/* Listens on the peer port, and sends random bytes to each connection. */
struct network_probe {
    uint8_t bytes[PROBE_SIZE];
    int listener;
    pthread_t thread;
};

int network_probe_start(struct installation *in, struct network_probe *probe,
                        struct err *err);
void network_probe_stop(struct network_probe *probe);

/* Whether the URL accepts a TCP connection. */
bool network_reaches(const char *url);

/* Fails if this machine reaches a member's client port but not its peer port, or no peer
 * port at all. Warns of members that appear to be down. */
int network_check_members(struct installation *in, const Kvd__V1__JoinResponse *join,
                          struct err *err);

/* Returns the canonical text of an IP address, or NULL for anything else. */
const char *network_canonical_ip(struct installation *in, const char *host);

#endif
