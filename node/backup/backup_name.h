/* File names in a backup directory. They sort by time and contain everything needed to
 * plan a restore, so planning needs no decryption key.
 *
 *     20261223T021400.120Z-r88120-i90305.db         a snapshot at a revision and index
 *     20261223T021401.133Z-r88123-i90306-90311.log  the entries after it
 *
 * The suffix .piped marks a file that was filtered by a command, for example
 * encrypted. */
#ifndef KVD_NODE_BACKUP_BACKUP_NAME_H
#define KVD_NODE_BACKUP_BACKUP_NAME_H

#include <stdbool.h>
#include <stdint.h>

#define BACKUP_NAME_MAX     128
#define BACKUP_PIPED_SUFFIX ".piped"
#define BACKUP_PROOF_SUFFIX ".proof" /* verification record of a snapshot */
#define BACKUP_PART_SUFFIX  ".part"  /* is being written */

enum backup_kind { BACKUP_STATE, BACKUP_ARCHIVE };

struct backup_name {
    enum backup_kind kind;
    bool piped;
    int64_t at_ms;    /* Unix time of the snapshot or the last entry */
    int64_t revision; /* of the snapshot, or reached by the last entry */
    uint64_t first;   /* index of the first entry of an archive */
    uint64_t index;   /* of the state, or of the last entry */
};

void backup_name_write(const struct backup_name *name, char out[BACKUP_NAME_MAX]);

/* Whether the file's name marks it as filtered by a command. */
bool backup_name_is_piped(const char *path);

/* Returns false if the name is not that of a backup file. */
bool backup_name_read(struct backup_name *out, const char *text);

#endif
