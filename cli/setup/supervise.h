/* `kvd supervise`: the first process of a container. */
#ifndef KVD_CLI_SETUP_SUPERVISE_H
#define KVD_CLI_SETUP_SUPERVISE_H

#include <stddef.h>

/* The command with which the supervisor runs kvd join. It never sets files aside. */
#define SUPERVISE_JOIN "join-unattended"

/* Likewise for a plain kvd init. It never completes an operator's command. */
#define SUPERVISE_INIT "init-automatic"

/* As setup_main, but exits unless it fails to start. */
int supervise_main(const char **words, size_t n);

#endif
