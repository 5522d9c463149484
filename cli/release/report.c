#include "cli/release/report.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/print/quote.h"

struct json *report_json(struct session *session, const struct layout *layout)
{
    struct json *j = &session->printer.json;

    if (session->printer.format != PRINT_JSON &&
        session->printer.format != PRINT_JSON_BASE64) {
        return NULL;
    }
    j->out = session->printer.out;
    json_open_object(j);
    json_name(j, "prefix");
    json_text(j, layout->base);
    return j;
}

void report_json_end(struct json *j)
{
    json_close_object(j);
    fputc('\n', j->out);
}

void report_json_text(struct json *j, struct slice bytes)
{
    char *text = quote_unless_plain(bytes);

    if (bytes.len > 0) {
        json_text(j, slice_str(text));
    } else {
        json_none(j);
    }
    free(text);
}

void report_json_id(struct json *j, const char *name, struct slice id)
{
    json_name(j, name);
    report_json_text(j, id);
}

void report_json_steps(struct json *j, const struct release_switch *done)
{
    json_name(j, "switched");
    json_open_array(j);
    for (size_t i = 0; i < done->n_steps; i++) {
        json_open_object(j);
        report_json_id(j, "only_for", done->steps[i].who);
        report_json_id(j, "from", done->steps[i].from);
        report_json_id(j, "to", done->steps[i].to);
        json_close_object(j);
    }
    json_close_array(j);
}

enum exit_code report_diff(struct session *session, const struct layout *layout,
                           struct diff *diff, struct file_source *left,
                           struct file_source *right, struct err *err)
{
    struct json *j = report_json(session, layout);
    int rc;

    if (j != NULL) {
        report_json_id(j, "from", slice_str(diff->left));
        report_json_id(j, "to", slice_str(diff->right));
        json_name(j, "differences");
        json_open_array(j);
    }
    rc = diff_end(diff, diff_all(diff, left, right, err), err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (j != NULL) {
        json_close_array(j);
        report_json_end(j);
    }
    *err = (struct err){0}; /* differences are not an error */
    return diff->files > 0 ? EXIT_CONDITION : EXIT_OK;
}

void report_add_writer(struct rows *rows, const struct last_writer *writer)
{
    char time[LAST_WRITER_TIME];

    last_writer_time(writer, time);
    rows_add(rows, slice_str(time));
    rows_add(rows, slice_str(last_writer_name(writer)));
}

void report_append(char **list, const char *word, struct slice suffix)
{
    char *longer =
        mem_printf("%s%s%s%.*s", *list, **list != '\0' ? ", " : "", word, (int)suffix.len,
                   suffix.len > 0 ? (const char *)suffix.ptr : "");

    free(*list);
    *list = longer;
}

void report_add(struct rows *rows, char *text)
{
    rows_add(rows, slice_str(text));
    free(text);
}
