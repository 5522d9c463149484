/* Fuzzes templates: input is either rendered or rejected with a line number. */
#include "base/limits.h"
#include "cli/filter/template.h"
#include "tests/fuzz/fuzz.h"

/* A key exists if its length is even; every prefix has two keys. */
static int look_up(void *owner, struct values_read *read, struct arena *arena,
                   struct err *err)
{
    struct value *values = arena_try(arena, 2 * sizeof(*values));

    (void)owner;
    if (values == NULL) {
        return err_set(err, ERR_TOO_BIG, "no room");
    }
    for (size_t i = 0; i < 2; i++) {
        values[i] = (struct value){read->key, slice_str("{{value}}")};
    }
    read->values = values;
    read->n = read->prefix ? 2 : (read->key.len + 1) % 2;
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct template template;
    struct values values;
    struct buf out = BUF_INIT(1 * MIB);
    struct err err = {0};
    struct arena arena;
    int rc;

    arena_init(&arena, 64 * MIB);
    values_open(&values, look_up, NULL);
    rc = template_parse(&template, "a.kvt", slice_of(bytes, len), &arena, &err);
    rc = rc == 0 ? template_render(&template, &values, "web-1", &out, &err) : rc;
    CHECK(rc == 0 || strncmp(err.text, "a.kvt:", 6) == 0);
    if (len > 0 && memmem(bytes, len, "{\0{", 3) != NULL) {
        CHECK(rc == ERR_INVALID); /* a placeholder in UTF-16 */
    } else if (len > 0 && memmem(bytes, len, "{{", 2) == NULL) {
        CHECK(rc == 0 && slice_eq(buf_slice(&out), slice_of(bytes, len)));
    }
    values_close(&values);
    buf_close(&out);
    arena_close(&arena);
    return 0;
}
