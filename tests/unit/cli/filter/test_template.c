/* Templates rendered with values from a table. */
#include <criterion/criterion.h>

#include "base/limits.h"
#include "cli/filter/template.h"

static const struct value store[] = {
    {{(const uint8_t *)"/db/host", 8}, {(const uint8_t *)"10.0.0.9", 8}},
    {{(const uint8_t *)"/empty", 6}, {(const uint8_t *)"", 0}},
    {{(const uint8_t *)"/web/a", 6}, {(const uint8_t *)"10.0.0.1:80", 11}},
    {{(const uint8_t *)"/web/b", 6}, {(const uint8_t *)"{{host}}", 8}},
};

static struct arena arena;
static struct values values;
static struct buf out;
static struct err err;
static int n_reads;
static size_t room = 64 * KIB;

static bool is_in(const struct values_read *read, struct slice key)
{
    return read->prefix ? key.len >= read->key.len &&
                              memcmp(key.ptr, read->key.ptr, read->key.len) == 0
                        : slice_eq(key, read->key);
}

static int look_up(void *owner, struct values_read *read, struct arena *memory,
                   struct err *e)
{
    (void)owner;
    (void)memory;
    n_reads++;
    if (slice_eq(read->key, slice_str("/secret"))) {
        return err_set(e, ERR_REFUSED, "permission denied");
    }
    for (size_t i = 0; i < sizeof(store) / sizeof(store[0]); i++) {
        if (is_in(read, store[i].key)) {
            read->values = read->n == 0 ? &store[i] : read->values;
            read->n++;
        }
    }
    return 0;
}

static int render(const char *text)
{
    struct template template;
    int rc;

    arena_close(&arena);
    values_close(&values);
    buf_close(&out);
    arena_init(&arena, 1 * MIB);
    values_open(&values, look_up, NULL);
    buf_init(&out, room);
    n_reads = 0;
    err = (struct err){0};
    rc = template_parse(&template, "a.kvt", slice_str(text), &arena, &err);
    return rc == 0 ? template_render(&template, &values, "web-1", &out, &err) : rc;
}

static void gives(const char *text, const char *expected)
{
    cr_assert_eq(render(text), 0, "%s: %s", text, err.text);
    cr_assert(slice_eq(buf_slice(&out), slice_str(expected)), "%s gives %.*s", text,
              (int)buf_len(&out), (const char *)buf_slice(&out).ptr);
}

static void refused(const char *text, int code, const char *why)
{
    cr_assert_eq(render(text), code, "%s", text);
    cr_assert_str_eq(err.text, why);
}

Test(template, inserts_values_and_defaults)
{
    gives("", "");
    gives("no place, { one } brace\r\n", "no place, { one } brace\r\n");
    gives("host={{/db/host}};", "host=10.0.0.9;");
    gives("host={{/db/host|localhost}};", "host=10.0.0.9;");
    gives("port={{/db/port|54 32}}", "port=54 32");
    gives("[{{/db/port|}}]", "[]");
    gives("[{{/empty}}{{/empty|not this}}]", "[]");
    gives("{{host}}.example", "web-1.example");
}

Test(template, ignores_spaces_inside_placeholders)
{
    gives("{{/db/host | localhost}}", "10.0.0.9");
    gives("{{ /db/host }},{{\t/no | a b }},{{ host }}", "10.0.0.9,a b,web-1");
    gives("{{ each  /web/ }}{{ name }}{{ end }}", "ab");
    gives("[{{/no| }}][{{ /no | }}]", "[ ][]");
    refused("{{/db/host\xc2\xa0|x}}", ERR_INVALID,
            "a.kvt:1: {{/db/host\\u00a0|x}} has an invisible character in its key");
    gives("{{/no|default text}}", "default text");
    refused("{{/no|default \"x\"}}", ERR_INVALID,
            "a.kvt:1: {{/no|default \"x\"}} has no functions: write {{/KEY|DEFAULT}}");
    refused("{{/no | default 1}}", ERR_INVALID,
            "a.kvt:1: {{/no | default 1}} has no functions: write {{/KEY|DEFAULT}}");
}

Test(template, has_literal_braces)
{
    gives("{{\"{{\"}} $labels.job }} on {{host}}", "{{ $labels.job }} on web-1");
    gives("{{ \"{{\" }}host}}", "{{host}}");
}

Test(template, repeats_the_body_of_each)
{
    gives("{{each /web/}}{{name}}={{value}} on {{host}}\n{{end}}.",
          "a=10.0.0.1:80 on web-1\nb={{host}} on web-1\n.");
    gives("{{each /none/}}{{value}}{{end}}.", ".");
    gives("{{each /web/}}{{/db/host}} {{end}}", "10.0.0.9 10.0.0.9 ");
}

Test(template, allows_json_and_shell_braces)
{
    gives("{\"a\":{\"h\":\"{{host}}\"}}", "{\"a\":{\"h\":\"web-1\"}}");
    gives("{{{/db/host}}}", "{10.0.0.9}");
    refused("{{/x|{}}}", ERR_INVALID, "a.kvt:1: {{/x|{}} cannot contain a brace");
}

Test(template, reads_each_key_once_and_records_it)
{
    gives("{{/db/host}}{{/db/host}}{{/no|}}{{/no|}}{{each /web/}}{{end}}",
          "10.0.0.910.0.0.9");
    cr_assert_eq(n_reads, 3);
    cr_assert_eq(values.n, 3);
    cr_assert(slice_eq(values.reads[1].key, slice_str("/no")), "also what is missing");
    cr_assert(values.reads[2].prefix);
}

Test(template, a_missing_key_is_an_error)
{
    refused("a\nb {{/db/port}}", ERR_NOT_FOUND,
            "a.kvt:2: there is no key /db/port; if it is optional, use "
            "{{/db/port|DEFAULT}}");
    cr_assert_eq(values.n, 1, "whoever waits for it can watch it");
    refused("\n\n{{/secret}}", ERR_REFUSED, "a.kvt:3: permission denied");
}

Test(template, rejects_unknown_placeholders_with_the_line)
{
    refused(
        "\n{{ .Host }}", ERR_INVALID,
        "a.kvt:2: {{.Host}} is not a known placeholder: use {{/KEY}}, {{/KEY|DEFAULT}}, "
        "{{each /PREFIX/}} or {{host}}, or {{\"{{\"}} for literal braces");
    refused("{{host\n}}", ERR_INVALID, "a.kvt:1: {{ has no matching }}");
    refused("{{", ERR_INVALID, "a.kvt:1: {{ has no matching }}");
    refused("{{value}}", ERR_INVALID,
            "a.kvt:1: {{value}} is valid only inside {{each /PREFIX/}}");
    refused("{{each /web/}}{{end}}{{end}}", ERR_INVALID,
            "a.kvt:1: {{end}} is valid only inside {{each /PREFIX/}}");
    refused("{{each /web}}{{end}}", ERR_INVALID,
            "a.kvt:1: {{each /web}} needs a prefix that begins and ends with a slash");
    refused("\n{{each /web/}}\n", ERR_INVALID, "a.kvt:2: {{each}} has no {{end}}");
    refused("{{each /a/}}{{each /b/}}{{end}}{{end}}", ERR_INVALID,
            "a.kvt:1: {{each /b/}} cannot be nested");
}

Test(template, fails_when_the_output_is_too_large)
{
    room = 30;
    gives("{{host}}{{host}}{{host}}{{host}}{{host}}{{host}}",
          "web-1web-1web-1web-1web-1web-1");
    room = 29;
    cr_assert_eq(render("\n{{host}}{{host}}{{host}}{{host}}{{host}}{{host}}"),
                 ERR_TOO_BIG);
    cr_assert_str_eq(err.text, "a.kvt:2: the output exceeds 0 MiB");
}
