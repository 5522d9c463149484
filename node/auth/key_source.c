/* A file is reloaded by the rules of node/config/file_reload.h. A command runs at
 * startup, periodically, and on request, but never twice within LIMIT_KEYS_GAP_MS.
 * Requests carry only a time, so nothing from a token reaches it. */
#include "node/auth/key_source.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/minmax.h"

static void work_on_file(struct key_source *source)
{
    if (!file_reload_begin(&source->file, source->is_forced)) {
        return;
    }
    source->result_err.code =
        trusted_keys_read(&source->result, source->text, &source->result_err);
    source->has_result = file_reload_end(&source->file, source->result_err.code);
    if (!source->has_result) {
        trusted_keys_close(&source->result);
    }
}

/* Returns ERR_BUSY while the command runs. */
static int advance_command(struct key_source *source, uint64_t now_ms, struct err *err)
{
    struct key_command *command = &source->command;
    int rc;

    if (command->pid == 0) {
        source->began_ms = now_ms;
        rc = key_command_open(command, source->text, source->directory, err);
        return rc == 0 ? ERR_BUSY : rc;
    }
    rc = key_command_poll(command, err);
    if (rc == ERR_BUSY && now_ms >= source->began_ms + LIMIT_KEYS_COMMAND_MS) {
        return err_set(err, ERR_TIMEOUT, "keys_command did not finish within %d seconds",
                       LIMIT_KEYS_COMMAND_MS / 1000);
    }
    return rc == 0 ? trusted_keys_parse(&source->result, buf_slice(&command->output),
                                        "the output of keys_command", err)
                   : rc;
}

static void work_on_command(struct key_source *source, uint64_t now_ms)
{
    int rc = advance_command(source, now_ms, &source->result_err);

    if (rc == ERR_BUSY) {
        source->due_ms = now_ms + KEY_SOURCE_POLL_MS;
        return;
    }
    key_command_close(&source->command);
    source->result_err.code = rc;
    source->has_result = true;
    source->due_ms = now_ms + (rc == 0 ? LIMIT_KEYS_AGE_MS : LIMIT_KEYS_RETRY_MS);
}

struct key_source *key_source_new(const char *issuer, const char *text,
                                  const char *directory)
{
    struct key_source *source = mem_zero(sizeof(*source));

    source->issuer = mem_strdup(issuer);
    source->text = mem_strdup(text);
    if (directory != NULL) {
        source->directory = mem_strdup(directory);
    } else {
        const char *path = source->text;

        file_reload_init(&source->file, &path, 1);
        key_source_load(source, NULL);
    }
    return source;
}

bool key_source_is_stale(const struct key_source *source)
{
    return source->status.err.code != 0 && source->status.err.code != ERR_NOT_FOUND;
}

bool key_source_request(struct key_source *source, uint64_t since_ms)
{
    if (source->directory == NULL || source->loaded_ms >= since_ms) {
        return false;
    }
    source->requested_ms = u64_max(source->requested_ms, since_ms);
    return true;
}

uint64_t key_source_due_ms(const struct key_source *source)
{
    return source->requested_ms > source->began_ms && source->command.pid == 0
               ? u64_min(source->due_ms, source->began_ms + LIMIT_KEYS_GAP_MS)
               : source->due_ms;
}

void key_source_plan(struct key_source *source, uint64_t now_ms, bool force)
{
    if (force) {
        key_source_request(source, now_ms);
    }
    source->is_forced = force && source->directory == NULL;
    source->is_due = source->is_forced || now_ms >= key_source_due_ms(source);
}

void key_source_work(struct key_source *source, uint64_t now_ms)
{
    if (source->is_due && source->directory != NULL) {
        work_on_command(source, now_ms);
    } else if (source->is_due) {
        work_on_file(source);
        source->due_ms = now_ms + FILE_RELOAD_CHECK_MS;
    }
}

bool key_source_commit(struct key_source *source)
{
    bool changed;

    if (!source->has_result) {
        return false;
    }
    source->has_result = false;
    reload_status_record(&source->status, &source->result_err);
    source->loaded_ms = source->began_ms;
    source->n_loads++;
    changed = !key_source_is_stale(source) &&
              !trusted_keys_equal(&source->keys, &source->result);
    if (changed) {
        trusted_keys_move(&source->keys, &source->result);
    }
    trusted_keys_close(&source->result);
    return changed;
}

int key_source_load(struct key_source *source, struct err *err)
{
    for (uint64_t now_ms = 0; source->n_loads == 0; now_ms += KEY_SOURCE_POLL_MS) {
        if (now_ms > 0) {
            usleep(KEY_SOURCE_POLL_MS * 1000);
        }
        key_source_plan(source, now_ms, true);
        key_source_work(source, now_ms);
        key_source_commit(source);
    }
    return source->status.err.code != 0
               ? err_set(err, source->status.err.code, "issuer %s: %s", source->issuer,
                         source->status.err.text)
               : 0;
}

void key_source_free(struct key_source *source)
{
    if (source == NULL) {
        return;
    }
    key_command_close(&source->command);
    trusted_keys_close(&source->keys);
    trusted_keys_close(&source->result);
    free(source->issuer);
    free(source->text);
    free(source->directory);
    free(source);
}
