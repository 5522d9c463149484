/* Fuzzes the files of kvctl load: input is either rejected with a message, or gives keys
 * that survive kvctl dump. The first byte chooses the format and whether a profile is
 * set.
 */
#include "cli/load/formats.h"
#include "cli/load/nested.h"
#include "tests/fuzz/fuzz.h"

#define VALUES_MAX 2000 /* aliases reach the real limits too slowly */

static int parse(struct load_pairs *pairs, struct slice text, struct err *err)
{
    int rc;

    pairs->quiet = true;
    pairs->warn_losses = true;
    rc = load_text(pairs, text, err);
    return rc == 0 ? load_pairs_finish(pairs, NULL, "/", err) : rc;
}

static void check_dump(const struct load_pairs *pairs, enum load_format format)
{
    struct buf text = BUF_INIT(SIZE_MAX / 2);
    json_t *document = json_object();
    struct load_pairs counts = {0}, again;
    struct err err;

    for (size_t i = 0; i < pairs->n; i++) {
        const struct load_pair *pair = &pairs->items[i];

        CHECK(nested_insert(&counts, document, pair->key, 1, pair->value, &err) == 0);
    }
    nested_write(&text, document, format);
    load_pairs_open(&again, "dump", format);
    CHECK(parse(&again, buf_slice(&text), &err) == 0 && again.n == pairs->n);
    for (size_t i = 0; i < pairs->n; i++) {
        CHECK(slice_eq(again.items[i].key, pairs->items[i].key) &&
              slice_eq(again.items[i].value, pairs->items[i].value));
    }
    load_pairs_close(&again);
    json_decref(document);
    buf_close(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const char *const names[] = {"a", "a.yml", "a.properties", "a.env"};
    struct fuzz in = fuzz_of(bytes, len);
    uint8_t choice = fuzz_byte(&in);
    struct load_pairs pairs;
    struct err err = {0};

    load_pairs_open(&pairs, names[choice % 4], LOAD_DETECT);
    pairs.profiles = (choice & 4) != 0 ? "a,b" : NULL;
    pairs.values = LOAD_VALUES_MAX - VALUES_MAX;
    if (parse(&pairs, fuzz_rest(&in), &err) != 0) {
        CHECK(err.text[0] != '\0');
    } else if (pairs.format >= LOAD_ENV) {
        check_dump(&pairs, LOAD_YAML);
        check_dump(&pairs, LOAD_JSON);
    }
    load_pairs_close(&pairs);
    return 0;
}
