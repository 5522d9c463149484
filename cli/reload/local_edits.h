/* Detects local edits of the directory by polling the sizes, times and modes of its
 * files. Uses its own thread, because the disk may be slow. */
#ifndef KVD_CLI_RELOAD_LOCAL_EDITS_H
#define KVD_CLI_RELOAD_LOCAL_EDITS_H

#include <stdint.h>

struct local_edits;

/* Returns NULL if folder is NULL or the thread cannot be started. */
struct local_edits *local_edits_open(const char *folder, int64_t every_ms);
void local_edits_close(struct local_edits *edits);

/* Call after replacing the directory: its contents become the new baseline. */
void local_edits_reset(struct local_edits *edits);

/* Readable after a file was edited; -1 if the argument is NULL. */
int local_edits_fd(const struct local_edits *edits);

/* Returns the allocated path of the edited file, once per replacement; or NULL. The path
 * is "" if the directory cannot be listed, as when it was deleted. */
char *local_edits_take(struct local_edits *edits);

#endif
