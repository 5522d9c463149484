#include "cli/cmd/recover_command.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/print/literal.h"

static void add_word(struct buf *line, const char *word)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
                                "0123456789/._-:,@=+";

    (void)buf_append(line, " ", 1); /* the buffer has no limit */
    if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
        (void)buf_append(line, word, strlen(word));
    } else {
        (void)literal_shell(line, slice_str(word));
    }
}

static void add_option(struct buf *line, const char *name, const char *value)
{
    if (value != NULL) {
        add_word(line, name);
        add_word(line, value);
    }
}

static void add_number(struct buf *line, const char *name, int64_t number,
                       const char *unit)
{
    char *text = mem_printf("%" PRId64 "%s", number, unit);

    add_option(line, name, text);
    free(text);
}

/* Repeats the global options, so that the command reaches the same cluster. The settings
 * hold the user's name without a password. */
static void add_global_options(struct buf *line, const struct session *session)
{
    for (size_t i = 0; i < settings_n_specs; i++) {
        const struct option_spec *spec = &settings_specs[i];
        const void *value = (const char *)&session->settings + spec->offset;
        char name[64];

        if ((session->from_arguments >> i & 1) == 0 ||
            spec->offset == offsetof(struct settings, password)) {
            continue;
        }
        (void)snprintf(name, sizeof(name), "--%s%s", spec->name,
                       spec->type == OPTION_FLAG && !*(const bool *)value ? "=false"
                                                                          : "");
        if (spec->type == OPTION_FLAG) {
            add_word(line, name);
        } else if (spec->type == OPTION_DURATION) {
            add_number(line, name, *(const int64_t *)value, "ms");
        } else if (spec->type == OPTION_TEXT) {
            add_option(line, name, *(const char *const *)value);
        }
    }
}

char *recover_command_text(const struct session *session, const char *prefix,
                           const struct recover_options *options)
{
    const char *target = options->to_prefix != NULL ? options->to_prefix : prefix;
    struct buf line = BUF_INIT(SIZE_MAX / 2);
    char *text;

    if (prefix[0] != '-') {
        add_word(&line, prefix);
    }
    add_word(&line, "--exact");
    add_number(&line, "--rev", options->rev, "");
    add_option(&line, "--from", options->from);
    add_option(&line, "--stop-before", options->stop_before);
    add_option(&line, "--pipe", options->pipe);
    add_option(&line, "--to-prefix", options->to_prefix);
    if (options->start_rev != 0) {
        add_number(&line, "--start-rev", options->start_rev, "");
    }
    if (target[0] == '\0') {
        add_word(&line, "--yes");
    }
    if (options->ignore_releases) {
        add_word(&line, "--ignore-releases");
    }
    add_global_options(&line, session);
    if (prefix[0] == '-') {
        add_option(&line, "--", prefix);
    }
    text = mem_printf("kvctl recover%.*s", (int)buf_len(&line),
                      (const char *)buf_slice(&line).ptr);
    buf_close(&line);
    return text;
}

/* Deleting a release pointer needs --ignore-releases. */
char *recover_command_revert(struct session *session, const struct exact *exact,
                             int64_t revision)
{
    const struct recover_options options = {
        .rev = revision,
        .ignore_releases = exact->ignore_releases || exact->first.creates_pointer};

    return recover_command_text(session, slice_text(exact->target, &session->arena),
                                &options);
}

char *recover_command_undo(const struct session *session, int64_t revision,
                           const char *key, const char *end)
{
    struct buf line = BUF_INIT(SIZE_MAX / 2);
    char *text;

    add_global_options(&line, session);
    if (key[0] == '-' || (end != NULL && end[0] == '-')) {
        add_word(&line, "--");
    }
    add_word(&line, key);
    if (end != NULL) {
        add_word(&line, end);
    }
    text = mem_printf("kvctl undo %" PRId64 "%.*s", revision, (int)buf_len(&line),
                      (const char *)buf_slice(&line).ptr);
    buf_close(&line);
    return text;
}
