/* gRPC server reflection, for tools such as grpcurl. Each request on the stream gets one
 * response. An unknown name is reported in that response, and the stream continues. */
#include "api/schema.h"
#include "node/rpc/calls.h"
#include "node/rpc/handlers.h"
#include "reflection.pb-c.h"

#define REQUEST(name)                                                                    \
    GRPC__REFLECTION__V1__SERVER_REFLECTION_REQUEST__MESSAGE_REQUEST_##name
#define RESPONSE(name)                                                                   \
    GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__MESSAGE_RESPONSE_##name

static void send_error(struct call *call,
                       Grpc__Reflection__V1__ServerReflectionResponse res,
                       enum grpc_code code, const char *text)
{
    Grpc__Reflection__V1__ErrorResponse error =
        GRPC__REFLECTION__V1__ERROR_RESPONSE__INIT;

    error.error_code = (int32_t)code;
    error.error_message = (char *)text;
    res.message_response_case = RESPONSE(ERROR_RESPONSE);
    res.error_response = &error;
    call_send(call, &res.base);
}

static void send_services(struct call *call,
                          Grpc__Reflection__V1__ServerReflectionResponse res)
{
    Grpc__Reflection__V1__ListServiceResponse list =
        GRPC__REFLECTION__V1__LIST_SERVICE_RESPONSE__INIT;
    Grpc__Reflection__V1__ServiceResponse services[RPC_NMETHODS];
    Grpc__Reflection__V1__ServiceResponse *pointers[RPC_NMETHODS];

    for (enum rpc_id id = 0; id < RPC_NMETHODS; id++) {
        if (id == 0 || strcmp(rpc_service_name(id), rpc_service_name(id - 1)) != 0) {
            grpc__reflection__v1__service_response__init(&services[id]);
            services[id].name = (char *)rpc_service_name(id);
            pointers[list.n_service++] = &services[id];
        }
    }
    list.service = pointers;
    res.message_response_case = RESPONSE(LIST_SERVICES_RESPONSE);
    res.list_services_response = &list;
    call_send(call, &res.base);
}

static void send_files(struct call *call,
                       Grpc__Reflection__V1__ServerReflectionResponse res,
                       const struct schema_files *files)
{
    Grpc__Reflection__V1__FileDescriptorResponse found =
        GRPC__REFLECTION__V1__FILE_DESCRIPTOR_RESPONSE__INIT;
    ProtobufCBinaryData items[SCHEMA_FILES_MAX];

    for (size_t i = 0; i < files->n; i++) {
        items[i].data = (uint8_t *)files->items[i].ptr;
        items[i].len = files->items[i].len;
    }
    found.n_file_descriptor_proto = files->n;
    found.file_descriptor_proto = items;
    res.message_response_case = RESPONSE(FILE_DESCRIPTOR_RESPONSE);
    res.file_descriptor_response = &found;
    call_send(call, &res.base);
}

/* No message of the API has extensions. */
static void send_no_extensions(struct call *call,
                               Grpc__Reflection__V1__ServerReflectionResponse res)
{
    Grpc__Reflection__V1__ExtensionNumberResponse none =
        GRPC__REFLECTION__V1__EXTENSION_NUMBER_RESPONSE__INIT;

    none.base_type_name = res.original_request->all_extension_numbers_of_type;
    res.message_response_case = RESPONSE(ALL_EXTENSION_NUMBERS_RESPONSE);
    res.all_extension_numbers_response = &none;
    call_send(call, &res.base);
}

static void on_request(struct call *call, const ProtobufCMessage *message)
{
    Grpc__Reflection__V1__ServerReflectionRequest *req =
        (Grpc__Reflection__V1__ServerReflectionRequest *)message;
    Grpc__Reflection__V1__ServerReflectionResponse res =
        GRPC__REFLECTION__V1__SERVER_REFLECTION_RESPONSE__INIT;
    unsigned kind = req->message_request_case;
    struct schema_files files;

    res.valid_host = req->host;
    res.original_request = req;
    if (kind == REQUEST(_NOT_SET)) {
        send_error(call, res, GRPC_INVALID_ARGUMENT, "the reflection request is empty");
    } else if (kind == REQUEST(LIST_SERVICES)) {
        send_services(call, res);
    } else if ((kind == REQUEST(FILE_BY_FILENAME) &&
                schema_find_file(slice_str(req->file_by_filename), &files)) ||
               (kind == REQUEST(FILE_CONTAINING_SYMBOL) &&
                schema_find_symbol(slice_str(req->file_containing_symbol), &files))) {
        send_files(call, res, &files);
    } else if (kind == REQUEST(ALL_EXTENSION_NUMBERS_OF_TYPE) &&
               schema_find_symbol(slice_str(req->all_extension_numbers_of_type),
                                  &files)) {
        send_no_extensions(call, res);
    } else {
        send_error(call, res, GRPC_NOT_FOUND, "no such file, symbol or extension");
    }
}

void rpc_reflection(struct call *call)
{
    static const struct call_events events = {.on_message = on_request};

    call->events = &events;
}
