/* Asynchronous name resolution on up to LOOKUP_THREADS threads. One lookup serves all
 * requests for a name while it runs and briefly afterward, even if the first callers have
 * given up, because a name server may take longer than a dial timeout. Neither the last
 * caller nor an exiting process has to wait for it.
 *
 * Results are shared by the whole process. Any thread. */
#ifndef KVD_BASE_LOOKUP_H
#define KVD_BASE_LOOKUP_H

#include <netdb.h>
#include <stdbool.h>
#include <sys/socket.h>

#define LOOKUP_THREADS 16

struct lookup;

/* Returns NULL and sets errno if no descriptor is available. *worked is the host's
 * address that last accepted a connection, unless a later lookup no longer returned it;
 * its family is AF_UNSPEC if there is none. */
struct lookup *lookup_begin(const char *host, struct sockaddr_storage *worked);

/* Releases the caller's reference. Accepts NULL. */
void lookup_end(struct lookup *lookup);

bool lookup_is_finished(struct lookup *lookup);

/* While the lookup is running: a descriptor that becomes readable when it completes. */
int lookup_fd(const struct lookup *lookup);

/* After completion: returns the addresses, without ports and valid until lookup_end; or
 * NULL with the reason in *why. */
const struct addrinfo *lookup_found(const struct lookup *lookup, const char **why);

/* Records that a connection to this address of the host succeeded. */
void lookup_worked(const char *host, const struct sockaddr_storage *address);

/* Compares two addresses and ignores their ports. */
bool lookup_same_host(const struct sockaddr *a, const struct sockaddr *b);

#endif
