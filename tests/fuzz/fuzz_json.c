/* Fuzzes JSON requests. Input is either rejected or yields a message that survives a
 * round trip through JSON. Text that jansson accepts is never rejected as invalid JSON.
 * The first byte selects the method. */
#include <jansson.h>

#include "base/limits.h"
#include "node/gateway/paths.h"
#include "node/gateway/read_json.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/api/messages.h"
#include "tests/unit/node/gateway/to_json.h"

static const ProtobufCMessageDescriptor *choose(uint8_t number)
{
    size_t n = 0;

    while (gateway_path_at(n) != NULL) {
        n++;
    }
    return gateway_method(gateway_path_at(number % n))->input;
}

/* Whether the text starts with an object. jansson skips NUL bytes. */
static bool is_json(struct slice text)
{
    json_t *value =
        memchr(text.ptr, 0, text.len) == NULL
            ? json_loadb((const char *)text.ptr, text.len, JSON_DISABLE_EOF_CHECK, NULL)
            : NULL;
    bool found = json_is_object(value);

    json_decref(value);
    return found;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct fuzz in = fuzz_of(bytes, len);
    const ProtobufCMessageDescriptor *type = choose(fuzz_byte(&in));
    struct slice text = fuzz_rest(&in);
    struct arena arena = {.max = LIMIT_CALL_ARENA};
    struct buf json = BUF_INIT(64 * MIB);
    struct err err = {0};

    while (json_skip_space(&text)) {
        const ProtobufCMessage *message = json_read_message(type, &text, &arena, &err);
        const ProtobufCMessage *again;
        struct slice written;

        if (message == NULL) {
            CHECK(err.text[0] != '\0');
            CHECK(!is_json(text) || (strstr(err.text, "not valid JSON") == NULL &&
                                     strstr(err.text, "truncated") == NULL));
            break;
        }
        buf_clear(&json);
        to_json(message, 1 + len % 64, &json);
        written = buf_slice(&json);
        again = json_read_message(type, &written, &arena, &err);
        CHECK(again != NULL && is_same(message, again));
    }
    buf_close(&json);
    arena_close(&arena);
    return 0;
}
