/* Who changed what, for people and as JSON. */
#include "cli/print/print_changes.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"

static char *text;
static size_t text_len;
static Mvccpb__KeyValue kvs[3];
static Kvd__V1__Change rows[3];
static Kvd__V1__Change *list[] = {&rows[0], &rows[1], &rows[2]};

static ProtobufCBinaryData data_of(const char *s)
{
    return (ProtobufCBinaryData){.len = strlen(s), .data = (uint8_t *)s};
}

static void start(void)
{
    setenv("TZ", "UTC", 1);
    tzset();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        mvccpb__key_value__init(&kvs[i]);
        kvd__v1__change__init(&rows[i]);
        rows[i].kv = &kvs[i];
        rows[i].at_ms = 1700000000123;
    }
    kvs[0].key = data_of("a");
    kvs[0].mod_revision = 100;
    rows[0].deleted = true;
    kvs[1].key = data_of("b\n");
    kvs[1].value = data_of("v");
    kvs[1].mod_revision = 9;
    rows[1].user = (char *)"alice";
    rows[1].address = (char *)"10.0.0.7";
    kvs[2].key = data_of("c");
    kvs[2].mod_revision = 8;
    rows[2].at_ms = 0;
}

TestSuite(print_changes, .init = start);

static struct printer printer_of(enum print_format format)
{
    return (struct printer){.out = open_memstream(&text, &text_len), .format = format};
}

static void expect(struct printer *p, const char *expected)
{
    fclose(p->out);
    cr_expect_str_eq(text, expected);
    free(text);
}

static void print_all(struct printer *p, enum changes_view view)
{
    print_changes_begin(p, NULL);
    print_changes(p, view, list, 2);
    print_changes(p, view, list + 2, 1);
    print_changes_end(p, 0);
}

Test(print_changes, a_line_each)
{
    struct printer p = printer_of(PRINT_SIMPLE);

    print_all(&p, CHANGES_ACTION);

    expect(&p, "100  2023-11-14 22:13:20  (lease ended)   DELETE  a\n"
               "  9  2023-11-14 22:13:20  alice@10.0.0.7  PUT     \"b\\n\"  v\n"
               "8  unknown              unknown  PUT     c\n");
}

Test(print_changes, keys_alone)
{
    struct printer p = printer_of(PRINT_TABLE);

    print_changes(&p, CHANGES_KEY, list + 1, 1);

    expect(&p, "9  2023-11-14 22:13:20  alice@10.0.0.7  \"b\\n\"  v\n");
}

Test(print_changes, json_is_one_document)
{
    struct printer p = printer_of(PRINT_JSON);

    print_all(&p, CHANGES_ACTION);

    expect(&p,
           "{\"changes\":[{\"type\":\"DELETE\",\"key\":\"a\",\"mod_revision\":100,"
           "\"at_ms\":1700000000123},{\"type\":\"PUT\",\"key\":\"b\\n\",\"value\":\"v\","
           "\"mod_revision\":9,\"at_ms\":1700000000123,\"user\":\"alice\",\"address\":"
           "\"10.0.0.7\"},{\"type\":\"PUT\",\"key\":\"c\",\"mod_revision\":8}]}\n");
}

Test(print_changes, lines_of_a_value)
{
    struct blame_line lines[] = {
        {.text = data_of("x = 1"), .change = &rows[1]},
        {.text = data_of(""), .change = &rows[2], .or_earlier = true}};
    struct printer p = printer_of(PRINT_SIMPLE);

    print_blame(&p, NULL, lines, 2, 0);
    expect(&p, " 9  2023-11-14 22:13:20  alice@10.0.0.7  x = 1\n"
               "^8  unknown              unknown         \n");

    p = printer_of(PRINT_JSON);
    print_blame(&p, NULL, lines, 2, 0);
    expect(&p,
           "{\"lines\":[{\"text\":\"x = 1\",\"mod_revision\":9,\"at_ms\":1700000000123,"
           "\"user\":\"alice\",\"address\":\"10.0.0.7\"},{\"mod_revision\":8,"
           "\"or_earlier\":true}]}\n");
}
