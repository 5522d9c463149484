/* Searches the embedded descriptors in place. They come from the protobuf compiler, so a
 * malformed one is a bug. The field numbers are those of protobuf's descriptor.proto. */
#include "api/schema.h"

#include "base/check.h"
#include "base/mem.h"

enum { WIRE_VARINT = 0, WIRE_BYTES = 2 };
enum { SET_FILE = 1, ANY_NAME = 1, FILE_PACKAGE = 2, FILE_IMPORT = 3 };

enum scope { SCOPE_FILE, SCOPE_MESSAGE, SCOPE_SERVICE, SCOPE_LEAF };

/* The fields of a descriptor that hold named declarations. */
static const struct {
    enum scope outer;
    unsigned field;
    enum scope inner;
} declarations[] = {
    {SCOPE_FILE, 4, SCOPE_MESSAGE},    /* message_type */
    {SCOPE_FILE, 5, SCOPE_LEAF},       /* enum_type */
    {SCOPE_FILE, 6, SCOPE_SERVICE},    /* service */
    {SCOPE_MESSAGE, 2, SCOPE_LEAF},    /* field */
    {SCOPE_MESSAGE, 3, SCOPE_MESSAGE}, /* nested_type */
    {SCOPE_MESSAGE, 4, SCOPE_LEAF},    /* enum_type */
    {SCOPE_SERVICE, 2, SCOPE_LEAF},    /* method */
};

static struct slice take_bytes(struct slice *from, size_t len)
{
    struct slice taken = slice_of(from->ptr, len);

    CHECK(len <= from->len);
    *from = slice_of(from->ptr + len, from->len - len);
    return taken;
}

static uint64_t take_varint(struct slice *from)
{
    uint64_t value = 0;

    for (unsigned shift = 0;; shift += 7) {
        uint8_t byte = take_bytes(from, 1).ptr[0];

        CHECK(shift < 64);
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return value;
        }
    }
}

/* Advances past the next string or message with this field number. */
static bool next_field(struct slice *message, unsigned number, struct slice *out)
{
    while (message->len > 0) {
        uint64_t tag = take_varint(message);
        uint64_t value = take_varint(message);

        if ((tag & 7) != WIRE_VARINT) {
            CHECK((tag & 7) == WIRE_BYTES);
            *out = take_bytes(message, value);
            if (tag >> 3 == number) {
                return true;
            }
        }
    }
    return false;
}

static struct slice get_field(struct slice message, unsigned number)
{
    struct slice value = {0};
    bool found = next_field(&message, number, &value);

    CHECK(found);
    return value;
}

/* Removes "name." from the start of symbol, if it is there. */
static bool enter(struct slice *symbol, struct slice name)
{
    if (symbol->len <= name.len || symbol->ptr[name.len] != '.' ||
        !slice_eq(slice_of(symbol->ptr, name.len), name)) {
        return false;
    }
    take_bytes(symbol, name.len + 1);
    return true;
}

/* The recursion is as deep as the nesting of our own messages. */
static bool declares(struct slice descriptor, enum scope scope, struct slice symbol)
{
    for (size_t i = 0; i < ARRAY_LEN(declarations); i++) {
        struct slice rest = descriptor;
        struct slice inner;

        while (declarations[i].outer == scope &&
               next_field(&rest, declarations[i].field, &inner)) {
            struct slice name = get_field(inner, ANY_NAME);
            struct slice within = symbol;

            if (slice_eq(name, symbol) ||
                (enter(&within, name) &&
                 declares(inner, declarations[i].inner, within))) {
                return true;
            }
        }
    }
    return false;
}

static bool find_by_name(struct slice name, struct slice *file)
{
    struct slice set = slice_of(schema_bytes, schema_size);

    while (next_field(&set, SET_FILE, file)) {
        if (slice_eq(get_field(*file, ANY_NAME), name)) {
            return true;
        }
    }
    return false;
}

static void add_once(struct schema_files *files, struct slice file)
{
    for (size_t i = 0; i < files->n; i++) {
        if (files->items[i].ptr == file.ptr) {
            return;
        }
    }
    CHECK(files->n < SCHEMA_FILES_MAX);
    files->items[files->n++] = file;
}

static void collect(struct slice file, struct schema_files *out)
{
    *out = (struct schema_files){.items = {file}, .n = 1};
    for (size_t i = 0; i < out->n; i++) {
        struct slice rest = out->items[i];
        struct slice name;

        while (next_field(&rest, FILE_IMPORT, &name)) {
            bool found = find_by_name(name, &file);

            CHECK(found);
            add_once(out, file);
        }
    }
}

bool schema_find_file(struct slice name, struct schema_files *out)
{
    struct slice file;

    if (!find_by_name(name, &file)) {
        return false;
    }
    collect(file, out);
    return true;
}

bool schema_find_symbol(struct slice symbol, struct schema_files *out)
{
    struct slice set = slice_of(schema_bytes, schema_size);
    struct slice file;

    while (next_field(&set, SET_FILE, &file)) {
        struct slice within = symbol;

        if (enter(&within, get_field(file, FILE_PACKAGE)) &&
            declares(file, SCOPE_FILE, within)) {
            collect(file, out);
            return true;
        }
    }
    return false;
}
