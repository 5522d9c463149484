#include "node/metrics/trace_spans.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/bytes.h"
#include "api/status.h"
#include "base/check.h"
#include "otlp.pb-c.h"

#define ATTRIBUTES_MAX 8
#define NAME_MAX_BYTES 128

enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_ERROR = 2 };

/* is_error: the codes that the conventions count as a fault of the server. */
static const struct {
    const char *name;
    bool is_error;
} codes[GRPC_NCODES] = {
    {"OK"},
    {"CANCELLED"},
    {"UNKNOWN", true},
    {"INVALID_ARGUMENT"},
    {"DEADLINE_EXCEEDED", true},
    {"NOT_FOUND"},
    {"ALREADY_EXISTS"},
    {"PERMISSION_DENIED"},
    {"RESOURCE_EXHAUSTED"},
    {"FAILED_PRECONDITION"},
    {"ABORTED"},
    {"OUT_OF_RANGE"},
    {"UNIMPLEMENTED", true},
    {"INTERNAL", true},
    {"UNAVAILABLE", true},
    {"DATA_LOSS", true},
    {"UNAUTHENTICATED"},
};

struct builder {
    struct arena *arena;
    uint64_t epoch_ns;
    Kvd__Otlp__ScopeSpans spans;
};

static Kvd__Otlp__Attribute *text_attribute(struct arena *arena, const char *key,
                                            const char *text)
{
    Kvd__Otlp__Attribute *attribute = arena_alloc(arena, sizeof(*attribute));

    kvd__otlp__attribute__init(attribute);
    attribute->key = (char *)key;
    attribute->value = arena_alloc(arena, sizeof(*attribute->value));
    kvd__otlp__value__init(attribute->value);
    attribute->value->kind_case = KVD__OTLP__VALUE__KIND_TEXT;
    attribute->value->text = arena_text(arena, text);
    return attribute;
}

static Kvd__Otlp__Value *add_text(struct builder *builder, Kvd__Otlp__Span *span,
                                  const char *key, const char *text)
{
    CHECK(span->n_attributes < ATTRIBUTES_MAX);
    span->attributes[span->n_attributes] = text_attribute(builder->arena, key, text);
    return span->attributes[span->n_attributes++]->value;
}

static Kvd__Otlp__Span *add_span(struct builder *builder,
                                 const struct trace_record *record, uint64_t id,
                                 uint64_t began_ns, uint64_t ended_ns)
{
    Kvd__Otlp__Span *span = arena_alloc(builder->arena, sizeof(*span));

    kvd__otlp__span__init(span);
    span->trace_id = api_bytes(slice_of(record->trace_id, sizeof(record->trace_id)));
    span->span_id = api_bytes(arena_dup(builder->arena, slice_of(&id, sizeof(id))));
    span->start_unix_ns = builder->epoch_ns + began_ns;
    span->end_unix_ns = builder->epoch_ns + ended_ns;
    span->attributes = arena_alloc(builder->arena, ATTRIBUTES_MAX * sizeof(void *));
    builder->spans.spans[builder->spans.n_spans++] = span;
    return span;
}

static void add_client(struct builder *builder, Kvd__Otlp__Span *span, const char *text)
{
    struct address client;

    if (address_parse(&client, text, NULL) == 0 && !address_has_any_port(&client)) {
        Kvd__Otlp__Value *port = add_text(builder, span, "network.peer.port", "");

        port->kind_case = KVD__OTLP__VALUE__KIND_NUMBER;
        port->number = strtol(client.port, NULL, 10);
        add_text(builder, span, "network.peer.address", client.host);
    }
}

/* The text of an error is left out, because it may quote a key. */
static Kvd__Otlp__Span *add_request(struct builder *builder,
                                    const struct trace_record *record)
{
    static const Kvd__Otlp__Status failed = {
        PROTOBUF_C_MESSAGE_INIT(&kvd__otlp__status__descriptor), STATUS_ERROR};
    Kvd__Otlp__Span *span =
        add_span(builder, record, record->span_id,
                 record->times.began_ns[STAGE_ADMISSION], record->ended_ns);
    char name[NAME_MAX_BYTES];

    (void)snprintf(name, sizeof(name), "%s/%s", record->service, record->method);
    span->name = add_text(builder, span, "rpc.method", name)->text;
    span->kind = KIND_SERVER;
    if (record->has_parent) {
        span->parent_span_id =
            api_bytes(slice_of(record->parent_id, sizeof(record->parent_id)));
    }
    add_text(builder, span, "rpc.system.name", "grpc");
    add_text(builder, span, "rpc.response.status_code", codes[record->grpc_code].name);
    if (codes[record->grpc_code].is_error) {
        add_text(builder, span, "error.type", codes[record->grpc_code].name);
        span->status = (Kvd__Otlp__Status *)&failed;
    }
    add_client(builder, span, record->client);
    add_text(builder, span, "kvd.stage",
             stage_name(stage_longest(record->times.spent_ns)));
    if (record->keys[0] != '\0') {
        add_text(builder, span, "kvd.keys", record->keys);
    }
    return span;
}

static void add_stage(struct builder *builder, const struct trace_record *record,
                      const Kvd__Otlp__Span *parent, enum stage stage)
{
    uint64_t began_ns = record->times.began_ns[stage];
    uint64_t peer = stage_peer(&record->times, stage);
    Kvd__Otlp__Span *span = add_span(builder, record, record->span_id + 1 + stage,
                                     began_ns, began_ns + record->times.spent_ns[stage]);
    char id[17];

    span->name = (char *)stage_name(stage);
    span->kind = KIND_INTERNAL;
    span->parent_span_id = parent->span_id;
    if (peer != 0) {
        (void)snprintf(id, sizeof(id), "%016" PRIx64, peer);
        add_text(builder, span, "kvd.peer", id);
    }
}

struct slice trace_spans_encode(const struct trace_queue *queue, size_t n,
                                uint64_t epoch_ns, struct arena *arena, size_t *n_spans)
{
    struct builder builder = {arena, epoch_ns, KVD__OTLP__SCOPE_SPANS__INIT};
    Kvd__Otlp__ExportRequest request = KVD__OTLP__EXPORT_REQUEST__INIT;
    Kvd__Otlp__ResourceSpans all = KVD__OTLP__RESOURCE_SPANS__INIT;
    Kvd__Otlp__Resource resource = KVD__OTLP__RESOURCE__INIT;
    Kvd__Otlp__Scope scope = KVD__OTLP__SCOPE__INIT;
    Kvd__Otlp__Attribute *attributes[TRACE_PAIRS_MAX];
    uint8_t *bytes;

    for (const char *const *pair = queue->settings->resource; *pair != NULL; pair += 2) {
        attributes[resource.n_attributes++] = text_attribute(arena, pair[0], pair[1]);
    }
    builder.spans.spans = arena_alloc(arena, n * (1 + STAGE_NSTAGES) * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        const struct trace_record *record = trace_queue_get(queue, i);
        const Kvd__Otlp__Span *parent = add_request(&builder, record);

        for (enum stage stage = STAGE_ADMISSION; stage < STAGE_NSTAGES; stage++) {
            if (record->times.entered & 1U << stage) {
                add_stage(&builder, record, parent, stage);
            }
        }
    }
    scope.name = (char *)"kvd";
    scope.version = (char *)KVD_VERSION;
    builder.spans.scope = &scope;
    resource.attributes = attributes;
    all.resource = &resource;
    all.scope_spans = &builder.spans;
    request.resource_spans = &all;
    *n_spans = builder.spans.n_spans;
    bytes = arena_alloc(arena, protobuf_c_message_get_packed_size(&request.base));
    return slice_of(bytes, protobuf_c_message_pack(&request.base, bytes));
}
