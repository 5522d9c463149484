/* Pins the fields of every message that is replicated, stored, or recorded for a request
 * ID. Members hash these bytes, so two versions must encode them alike.
 *
 * The pinned messages are the roots and all that they contain. Commands and recorded
 * replies come from their tables. Stored records are listed here, and a scan of kv/
 * finds one that the list lacks. */
/* NOLINTNEXTLINE(bugprone-suspicious-include): reply_types is static */
#include "kv/request/requests.c"

#include <criterion/criterion.h>
#include <ctype.h>
#include <glob.h>
#include <stdio.h>

#include "node/rpc/rpc.h"

#define PINS      "tests/unit/node/replicated_messages.txt"
#define TYPES_MAX 256

#define RULE                                                                             \
    "These messages are replicated, stored, or recorded for a request ID. A change to "  \
    "one, even a display field, makes members of different versions diverge unless it "  \
    "takes effect only from a new cluster version (proto/api/cluster_version.h). See "   \
    "\"Add a field\" in docs/contributing.md, then update " PINS "."

static const ProtobufCMessageDescriptor *const stored[] = {
    &authpb__role__descriptor,
    &authpb__user__descriptor,
    &kvd__command__ages__descriptor,
    &kvd__command__alarms__descriptor,
    &kvd__command__configuration__descriptor,
    &kvd__command__lease_ownership__descriptor,
    &kvd__command__lineage__descriptor,
    &kvd__command__member__descriptor,
    &kvd__command__quota_row__descriptor,
    &kvd__command__recoveries__descriptor,
    &kvd__command__trust_file__descriptor,
    &kvd__v1__authority__descriptor,
    &kvd__v1__forced_release__descriptor,
    &kvd__v1__invitation__descriptor,
    &kvd__v1__listed_key__descriptor,
    &kvd__v1__lock_record__descriptor,
};

/* kv/ encodes or names these only in order to send them to a client. */
static const ProtobufCMessageDescriptor *const only_sent[] = {
    &etcdserverpb__auth_disable_response__descriptor,
    &etcdserverpb__auth_enable_response__descriptor,
    &mvccpb__event__descriptor,
};

static const ProtobufCMessageDescriptor *pinned[TYPES_MAX];
static size_t n_pinned;

static void pin(const ProtobufCMessageDescriptor *type)
{
    for (size_t i = 0; i < n_pinned; i++) {
        if (pinned[i] == type) {
            return;
        }
    }
    cr_assert_lt(n_pinned, TYPES_MAX);
    pinned[n_pinned++] = type;
    for (unsigned i = 0; i < type->n_fields; i++) {
        if (type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
            pin(type->fields[i].descriptor);
        }
    }
}

static void pin_roots(void)
{
    pin(&kvd__command__batch__descriptor);
    for (size_t i = 0; i < ARRAY_LEN(reply_types); i++) {
        pin(reply_types[i].type);
    }
    for (size_t i = 0; i < ARRAY_LEN(stored); i++) {
        pin(stored[i]);
    }
}

TestSuite(replicated_messages, .init = pin_roots);

/* The caller frees the text. */
static char *read_text(const char *path)
{
    FILE *file = fopen(path, "r");
    char *text = NULL;
    size_t size = 0;

    cr_assert_not_null(file, "cannot open %s; run this test in the source tree", path);
    cr_assert_gt(getdelim(&text, &size, '\0', file), 0, "cannot read %s", path);
    cr_assert_eq(fclose(file), 0);
    return text;
}

/* ---- fields ---- */

static const char *type_name(const ProtobufCFieldDescriptor *field)
{
    static const char *const scalars[] = {
        [PROTOBUF_C_TYPE_INT32] = "int32",       [PROTOBUF_C_TYPE_SINT32] = "sint32",
        [PROTOBUF_C_TYPE_SFIXED32] = "sfixed32", [PROTOBUF_C_TYPE_INT64] = "int64",
        [PROTOBUF_C_TYPE_SINT64] = "sint64",     [PROTOBUF_C_TYPE_SFIXED64] = "sfixed64",
        [PROTOBUF_C_TYPE_UINT32] = "uint32",     [PROTOBUF_C_TYPE_FIXED32] = "fixed32",
        [PROTOBUF_C_TYPE_UINT64] = "uint64",     [PROTOBUF_C_TYPE_FIXED64] = "fixed64",
        [PROTOBUF_C_TYPE_FLOAT] = "float",       [PROTOBUF_C_TYPE_DOUBLE] = "double",
        [PROTOBUF_C_TYPE_BOOL] = "bool",         [PROTOBUF_C_TYPE_STRING] = "string",
        [PROTOBUF_C_TYPE_BYTES] = "bytes",
    };

    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return ((const ProtobufCMessageDescriptor *)field->descriptor)->name;
    }
    return field->type == PROTOBUF_C_TYPE_ENUM ? "enum" : scalars[field->type];
}

static void print_field(FILE *out, const char *message,
                        const ProtobufCFieldDescriptor *field)
{
    (void)fprintf(out, "%s %u %s%s%s%s", message, field->id,
                  field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF ? "oneof " : "",
                  field->flags & PROTOBUF_C_FIELD_FLAG_PACKED ? "packed " : "",
                  field->label == PROTOBUF_C_LABEL_REPEATED ? "repeated " : "",
                  type_name(field));
    (void)fprintf(out, " %s", field->name);
    if (field->type == PROTOBUF_C_TYPE_ENUM) {
        const ProtobufCEnumDescriptor *type = field->descriptor;

        for (unsigned i = 0; i < type->n_values; i++) {
            (void)fprintf(out, " %s=%d", type->values[i].name, type->values[i].value);
        }
    }
    (void)fputc('\n', out);
}

/* One line per field, in the format of PINS. The caller frees the text. */
static char *describe_pinned(void)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);

    (void)fputc('\n', out);
    for (size_t i = 0; i < n_pinned; i++) {
        if (pinned[i]->n_fields == 0) {
            (void)fprintf(out, "%s has no fields\n", pinned[i]->name);
        }
        for (unsigned k = 0; k < pinned[i]->n_fields; k++) {
            print_field(out, pinned[i]->name, &pinned[i]->fields[k]);
        }
    }
    cr_assert_eq(fclose(out), 0);
    return text;
}

/* Prints the lines of text that other lacks, except comments. Both texts start with a
 * line that does not count. */
static void print_missing(FILE *out, char sign, const char *text, const char *other)
{
    const char *end;

    for (const char *at = strchr(text, '\n'); (end = strchr(at + 1, '\n')) != NULL;
         at = end) {
        if (at[1] != '#' &&
            memmem(other, strlen(other), at, (size_t)(end - at) + 1) == NULL) {
            (void)fprintf(out, "%c%.*s\n", sign, (int)(end - at) - 1, at + 1);
        }
    }
}

Test(replicated_messages, a_change_needs_a_new_cluster_version)
{
    char *expected = read_text(PINS);
    char *actual = describe_pinned();
    char *changes = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&changes, &size);

    print_missing(out, '-', expected, actual);
    print_missing(out, '+', actual, expected);
    cr_assert_eq(fclose(out), 0);
    cr_expect_eq(size, 0, RULE "\n%s", changes);
    free(changes);
    free(actual);
    free(expected);
}

/* ---- roots ---- */

/* The type that a recorded reply to this request is decoded as, or NULL. */
static const ProtobufCMessageDescriptor *recorded_type(
    const ProtobufCMessageDescriptor *request)
{
    for (size_t i = 0; i < ARRAY_LEN(reply_types); i++) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(
            &kvd__command__command__descriptor, (unsigned)reply_types[i].request_case);

        if (field->descriptor == request) {
            return reply_types[i].type;
        }
    }
    return NULL;
}

Test(replicated_messages, each_method_with_a_request_id_has_its_reply_type)
{
    size_t n_methods = 0;

    for (enum rpc_id id = 0; id < RPC_NMETHODS; id++) {
        const struct rpc_method *method = rpc_get(id);

        if (method->flags & RPC_REQUEST_ID) {
            n_methods++;
            cr_expect_eq(recorded_type(rpc_request_type(id)), rpc_reply_type(id),
                         "%s.%s has RPC_REQUEST_ID, so it needs a row with %s in "
                         "reply_types of kv/request/requests.c",
                         method->service, method->name, rpc_reply_type(id)->name);
        }
    }
    cr_expect_eq(n_methods, ARRAY_LEN(reply_types),
                 "reply_types must have one row for each method with RPC_REQUEST_ID");
}

/* Whether a symbol's prefix, such as kvd__v1__lock_hold, belongs to one of the types. */
static bool is_among(struct slice prefix, const ProtobufCMessageDescriptor *const *types,
                     size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const char *name = types[i]->c_name; /* Kvd__V1__LockHold */
        size_t at = 0;

        for (; at < prefix.len; at++) {
            if (prefix.ptr[at] == tolower((unsigned char)*name)) {
                name++;
            } else if (prefix.ptr[at] != '_') {
                break;
            }
        }
        if (at == prefix.len && *name == '\0') {
            return true;
        }
    }
    return false;
}

/* Whether the text before `at` has an open call of reply_message. */
static bool builds_reply(const char *text, const char *at)
{
    static const char function[] = "reply_message";
    const char *call = memrchr(text, '(', (size_t)(at - text));
    size_t len = strlen(function);

    return call != NULL && call >= text + len && memcmp(call - len, function, len) == 0 &&
           memchr(call, ')', (size_t)(at - call)) == NULL;
}

/* Checks each generated symbol with this suffix. Returns their number. */
static size_t check_symbols(const char *path, const char *text, const char *suffix)
{
    size_t n = 0;

    for (const char *end = text; (end = strstr(end, suffix)) != NULL; end++) {
        const char *start = end;
        struct slice prefix;

        while (isalnum((unsigned char)start[-1]) || start[-1] == '_') {
            start--;
        }
        if (start[-1] == '#' || builds_reply(text, start)) {
            continue; /* the macro of reply_types, or a reply */
        }
        n++;
        prefix = slice_of(start, (size_t)(end - start));
        cr_expect(is_among(prefix, pinned, n_pinned) ||
                      is_among(prefix, only_sent, ARRAY_LEN(only_sent)),
                  "%s uses %.*s%s: add the message to `stored` or `only_sent` in %s",
                  path, (int)prefix.len, start, suffix, __FILE__);
    }
    return n;
}

/* A stored record must be decoded somewhere, which takes one of these symbols. */
Test(replicated_messages, each_message_that_the_store_encodes_or_decodes_is_pinned)
{
    static const char *const suffixes[] = {"__descriptor", "__pack", "__unpack"};
    size_t n_symbols = 0;
    glob_t found;

    cr_assert_eq(glob("kv/{,*/}*.[ch]", GLOB_BRACE, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *text = read_text(found.gl_pathv[i]);

        for (size_t k = 0; k < ARRAY_LEN(suffixes); k++) {
            n_symbols += check_symbols(found.gl_pathv[i], text, suffixes[k]);
        }
        free(text);
    }
    globfree(&found);
    cr_expect_geq(n_symbols, ARRAY_LEN(stored), "the scan finds too little");
}
