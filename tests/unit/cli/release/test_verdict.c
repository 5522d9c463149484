/* The console's tests read verdicts.json too. Unless a vector says otherwise, the host is
 * web-1, its report is new, and v2 is current. */
#include <criterion/criterion.h>

#include "cli/files/json_text.h"
#include "cli/release/verdict.h"

static enum host_verdict verdict_of(const json_t *vector)
{
    struct arena arena = {.max = 1 << 20};
    struct release_pointer items[4] = {
        {.who = slice_str(""), .name.id = slice_str("v2")}};
    json_t *given = json_object_get(vector, "pointers");
    const json_t *age = json_object_get(vector, "age_s");
    struct release_pointers pointers = {.items = items, .n = given == NULL};
    struct slice report =
        json_text_dump(json_incref(json_object_get(vector, "report")), &arena);
    struct host_info info;
    enum host_verdict verdict;
    const char *who;
    json_t *id;

    json_object_foreach(given, who, id)
    {
        items[pointers.n++] = (struct release_pointer){
            .who = slice_str(who), .name.id = slice_str(json_string_value(id))};
    }
    info = host_parse(slice_str("web-1"), report, &pointers, &arena);
    host_set_age(&info, json_is_null(age) ? -1 : json_integer_value(age) * 1000);
    verdict = host_verdict(&info);
    arena_close(&arena);
    return verdict;
}

Test(verdict, the_shared_vectors_hold_and_cover_every_verdict)
{
    json_t *vectors = json_load_file("tests/unit/cli/release/verdicts.json", 0, NULL);
    const json_t *vector;
    unsigned seen = 0;
    size_t i;

    json_array_foreach(vectors, i, vector)
    {
        enum host_verdict verdict = verdict_of(vector);

        cr_expect_str_eq(verdict_rules[verdict].name,
                         json_string_value(json_object_get(vector, "verdict")), "%s: %s",
                         json_string_value(json_object_get(vector, "case")),
                         verdict_rules[verdict].name);
        seen |= 1U << verdict;
    }
    cr_assert_eq(seen, (1U << VERDICT_COUNT) - 1);
    json_decref(vectors);
}
