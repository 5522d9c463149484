/* Notices when somebody edits the folder on the host: sizes and times of its files are
 * looked at now and then, on a thread of its own, since disks may be slow. */
#ifndef KVD_CLI_RELOAD_LOCAL_EDITS_H
#define KVD_CLI_RELOAD_LOCAL_EDITS_H

#include <stdint.h>

struct edited;

/* NULL: there is no folder, or no thread. */
struct edited *edited_open(const char *folder, int64_t every_ms);
void edited_close(struct edited *edited);

/* The folder was replaced: what is there now is right. */
void edited_replaced(struct edited *edited);

/* Readable when a file was edited; -1 without one. */
int edited_fd(const struct edited *edited);

/* Its path, once for each replacement; NULL: there is none. To be freed. */
char *edited_take(struct edited *edited);

#endif
