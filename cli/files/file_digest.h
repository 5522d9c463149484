/* What tells two folders apart: the sum of their files as releases have it, and a hash of
 * their modes. */
#ifndef KVD_CLI_FILES_FILE_DIGEST_H
#define KVD_CLI_FILES_FILE_DIGEST_H

#include <sys/types.h>

#include "cli/files/release_sum.h"

struct file_digest {
    char sum[RELEASE_SUM_TEXT];
    uint8_t modes[RELEASE_SUM_BYTES];
};

/* While it is made. */
struct file_digester {
    struct release_sum sum;
    EVP_MD_CTX *modes;
};

void file_digest_begin(struct file_digester *digester);

/* The files in the order of their paths. */
void file_digest_add(struct file_digester *digester, struct slice path, mode_t mode,
                     struct slice content);

/* Only the mode, where the sum is known: it is put into the result afterwards. */
void file_digest_add_mode(struct file_digester *digester, struct slice path, mode_t mode);
void file_digest_end(struct file_digester *digester, struct file_digest *out);

/* The first FILE_DIGEST_SUM_CHARS characters depend on paths and bytes, the rest on
 * modes. */
#define FILE_DIGEST_SUM_CHARS 48
void file_digest_text(const struct file_digest *digest, char text[RELEASE_SUM_TEXT]);

/* Of all files in a folder; fails when kvctl export cannot have written it. */
int file_digest_of_folder(const char *folder, struct file_digest *out);

#endif
