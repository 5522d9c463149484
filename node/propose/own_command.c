#include "node/propose/own_command.h"

#include "base/check.h"

void command_set_request(Kvd__Command__Command *command, ProtobufCMessage *request)
{
    const ProtobufCMessageDescriptor *type = command->base.descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];

        if (field->descriptor == request->descriptor) {
            command->request_case = (Kvd__Command__Command__RequestCase)field->id;
            *(ProtobufCMessage **)((char *)command + field->offset) = request;
            return;
        }
    }
    CHECK(!"the request is not a command");
}

void own_command_init(struct own_command *own, size_t arena_max,
                      void (*applied)(struct own_command *own, enum api_status status))
{
    *own = (struct own_command){.applied = applied};
    arena_init(&own->arena, arena_max);
}

static void on_done(struct proposal *op, enum api_status status,
                    ProtobufCMessage *response)
{
    struct own_command *own = container_of(op, struct own_command, op);

    (void)response;
    own->under_way = false;
    own->applied(own, status);
}

void own_command_submit(struct own_command *own, struct proposals *proposals,
                        ProtobufCMessage *request)
{
    kvd__command__command__init(&own->command);
    command_set_request(&own->command, request);
    own->command.internal = true;
    own->op = (struct proposal){
        .command = &own->command,
        .arena = &own->arena,
        .done = on_done,
    };
    own->under_way = true;
    proposals_submit(proposals, &own->op);
}

void own_command_close(struct own_command *own)
{
    arena_close(&own->arena);
}
