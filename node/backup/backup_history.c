/* One record per line, ending with the CRC-32C of the preceding text:
 *
 *     kvd-history 1
 *     origin ID
 *     timeline ID index N term N cluster-ms N unix-ms N revision N
 *     unstarted DIGEST
 *     crc CRC */
#include "node/backup/backup_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/digest.h"
#include "base/disk_posix.h"
#include "base/mem.h"
#include "node/datadir/atomic_file.h"

#define TEXT_MAX (64 * KIB)

uint64_t backup_history_name(const char *member_name)
{
    return digest_of(member_name, strlen(member_name));
}

/* The caller frees the result. */
static char *render(const struct backup_history *history)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    CHECK(out != NULL);
    fprintf(out, "kvd-history 1\norigin %016" PRIx64 "\n", history->timelines.origin);
    for (size_t i = 0; i < history->timelines.n; i++) {
        const struct timeline *line = &history->timelines.items[i];

        fprintf(out,
                "timeline %016" PRIx64 " index %" PRIu64 " term %" PRIu64
                " cluster-ms %" PRIu64 " unix-ms %" PRId64 " revision %" PRId64 "\n",
                line->id, line->index, line->term, line->cluster_ms, line->wall_ms,
                line->revision);
    }
    for (size_t i = 0; i < history->n_unstarted; i++) {
        fprintf(out, "unstarted %016" PRIx64 "\n", history->unstarted[i]);
    }
    CHECK(fflush(out) == 0);
    fprintf(out, "crc %08" PRIx32 "\n", crc32c(0, text, len));
    CHECK(fclose(out) == 0);
    return text;
}

/* Returns "" if the file cannot be read. The caller frees the result. */
static char *read_text(const char *folder)
{
    char *path = mem_printf("%s/" BACKUP_HISTORY, folder);
    char *text = mem_zero(TEXT_MAX + 1);
    struct disk *disk = disk_posix();
    struct disk_file *file;

    if (disk->ops->open(disk, path, DISK_READ_ONLY, &file) == 0) {
        disk_read_all(disk, file, text, TEXT_MAX, 0);
        disk->ops->close(file);
    }
    free(path);
    return text;
}

/* Reads the next word of the line as a number, and skips the label after it. */
static uint64_t next_number(const char **at, int base)
{
    char *end;
    uint64_t value = strtoull(*at, &end, base);

    *at = *end == ' ' ? end + 1 + strcspn(end + 1, " \n") : end;
    return value;
}

static void parse_line(struct backup_history *out, const char *line)
{
    struct timelines *list = &out->timelines;
    const char *at = line + strcspn(line, " \n");

    if (strncmp(line, "origin ", 7) == 0) {
        list->origin = next_number(&at, 16);
    } else if (strncmp(line, "unstarted ", 10) == 0 && out->n_unstarted < LIMIT_MEMBERS) {
        out->unstarted[out->n_unstarted++] = next_number(&at, 16);
    } else if (strncmp(line, "timeline ", 9) == 0 && list->n < TIMELINES_MAX) {
        struct timeline *item = &list->items[list->n++];

        item->id = next_number(&at, 16);
        item->index = next_number(&at, 10);
        item->term = next_number(&at, 10);
        item->cluster_ms = next_number(&at, 10);
        item->wall_ms = (int64_t)next_number(&at, 10);
        item->revision = (int64_t)next_number(&at, 10);
    }
}

/* The file is valid if writing the parsed history would reproduce it. */
void backup_history_read(struct backup_history *out, const char *folder)
{
    char *text = read_text(folder);
    char *again;

    memset(out, 0, sizeof(*out));
    for (const char *end = strchr(text, '\n'); end != NULL; end = strchr(end + 1, '\n')) {
        parse_line(out, end + 1);
    }
    again = render(out);
    if (strcmp(text, again) != 0) {
        memset(out, 0, sizeof(*out));
    }
    free(again);
    free(text);
}

int backup_history_write(const struct backup_history *history, const char *folder,
                         struct err *err)
{
    char *text = render(history);
    int rc = atomic_file_replace(disk_posix(), folder, BACKUP_HISTORY, text, err);

    free(text);
    return rc;
}

bool backup_history_contains(const struct timelines *whole, const struct timelines *part,
                             uint64_t index)
{
    const struct timeline *last = timelines_last(part);

    return last != NULL && timelines_have_index(whole, last->id, index);
}
