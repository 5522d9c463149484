/* Network addresses as text: host:port with IPv6 in brackets, or unix://path. */
#ifndef KVD_BASE_ADDRESS_H
#define KVD_BASE_ADDRESS_H

#include <stdbool.h>
#include <sys/socket.h>

#include "base/err.h"

#define ADDRESS_HOST_MAX 256
#define ADDRESS_TEXT_MAX 64  /* of a numeric address */
#define ADDRESS_PATH_MAX 108 /* the size of sun_path */
#define ADDRESS_UNIX     "unix://"

struct address {
    char host[ADDRESS_HOST_MAX]; /* without brackets; for a Unix socket, its path */
    char port[6];                /* empty for a Unix socket */
    /* The name that a certificate must list: the host or, as in etcd, the socket's file
     * name up to a colon. */
    char name[ADDRESS_HOST_MAX];
};

/* The port must be a number from 0 to 65535. ERR_INVALID names what is missing. */
int address_parse(struct address *out, const char *text, struct err *err);

/* The path of a URL in one of the forms unix://relative, unix:///absolute and unix:path,
 * or with the scheme unixs, which sets *tls. NULL for any other text, including
 * unix:2379, which is a host and a port. */
const char *address_find_path(const char *url, bool *tls);

/* Checks the path of a Unix socket and fills in the address. */
int address_parse_path(struct address *out, const char *path, struct err *err);

bool address_is_unix(const struct address *address);

/* The port is 0, so that the kernel chooses one for a listener. */
bool address_has_any_port(const struct address *address);

/* "127.0.0.1:1234" or "[::1]:1234"; IPv4 inside IPv6 is shown as IPv4. Clients of Unix
 * sockets have no address, and are all shown as "unix:0". */
void address_format(char out[ADDRESS_TEXT_MAX], const struct sockaddr *from);

#endif
