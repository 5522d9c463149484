/* A command that a member proposes on its own behalf, without a permission check. One at
 * a time. */
#ifndef KVD_NODE_PROPOSE_OWN_COMMAND_H
#define KVD_NODE_PROPOSE_OWN_COMMAND_H

#include <stdbool.h>

#include "node/propose/proposals.h"

struct own_command {
    struct arena arena; /* for the request and its response */
    bool under_way;     /* until applied is called */
    struct proposal op; /* private from here on */
    Kvd__Command__Command command;
    void (*applied)(struct own_command *own, enum api_status status);
};

/* `applied` is called with the outcome of each command. */
void own_command_init(struct own_command *own, size_t arena_max,
                      void (*applied)(struct own_command *own, enum api_status status));

/* The request must stay unchanged until applied is called. */
void own_command_submit(struct own_command *own, struct proposals *proposals,
                        ProtobufCMessage *request);

/* Close the proposals first. */
void own_command_close(struct own_command *own);

/* Stores the request in the command field that matches its message type. */
void command_set_request(Kvd__Command__Command *command, ProtobufCMessage *request);

#endif
