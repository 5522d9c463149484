/* The server's parser and api/lock_key.h pass the vectors that all clients share. */
#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>

#include "api/lock_key.h"
#include "kv/lock/lock.h"

static struct slice text_of(const json_t *vector, const char *field)
{
    const json_t *text = json_object_get(vector, field);

    return slice_of(json_string_value(text), json_string_length(text));
}

static void check_all(void (*check)(const json_t *, struct slice, int64_t))
{
    json_t *vectors =
        json_load_file("tests/vectors/lock_keys.json", JSON_ALLOW_NUL, NULL);

    cr_assert(json_array_size(vectors) > 0);
    for (size_t i = 0; i < json_array_size(vectors); i++) {
        const json_t *vector = json_array_get(vectors, i);

        check(vector, text_of(vector, "key"),
              strtoll((const char *)text_of(vector, "lease").ptr, NULL, 10));
    }
    json_decref(vectors);
}

static void check_server(const json_t *vector, struct slice key, int64_t lease)
{
    struct lock_place place;
    bool found = lock_parse(key, lease, &place);

    cr_assert(found == json_is_true(json_object_get(vector, "server")), "%s", key.ptr);
    cr_assert(!found || slice_eq(place.name, text_of(vector, "name")), "%s", key.ptr);
    if (found && place.mode == KVD__V1__LOCK_MODE__EXCLUSIVE) {
        char tail[LOCK_KEY_LEASE_SIZE];

        cr_assert(place.name.len + lock_key_write_lease(lease, tail) == key.len);
        cr_assert_str_eq((const char *)key.ptr + place.name.len, tail);
    }
}

static void check_forms(const json_t *vector, struct slice key, int64_t lease)
{
    static const char *const forms[] = {"standard", "any-slots", "any-suffix",
                                        "unsigned"};
    bool expected = false;

    for (enum lock_key_form form = LOCK_KEY_STANDARD; form <= LOCK_KEY_UNSIGNED; form++) {
        struct slice name;
        bool found = lock_key_parse(key, form, &name) == lease;

        expected |= slice_eq(text_of(vector, "form"), slice_str(forms[form]));
        cr_assert(found == expected, "%s as %s", key.ptr, forms[form]);
        cr_assert(!found || slice_eq(name, text_of(vector, "name")), "%s", key.ptr);
    }
}

Test(lock_key, the_server_passes_the_vectors_and_libkvd_writes_its_keys)
{
    check_all(check_server);
}

Test(lock_key, each_form_accepts_its_vectors_and_those_of_stricter_forms)
{
    check_all(check_forms);
}
