/* A digest for comparing directories: the release checksum of the files and a hash of
 * their modes. */
#ifndef KVD_CLI_FILES_FILE_DIGEST_H
#define KVD_CLI_FILES_FILE_DIGEST_H

#include <sys/types.h>

#include "cli/files/release_sum.h"

struct file_digest {
    char sum[RELEASE_SUM_TEXT];
    uint8_t modes[RELEASE_SUM_BYTES];
};

/* A digest in progress. */
struct file_digester {
    struct release_sum sum;
    EVP_MD_CTX *modes;
};

void file_digest_begin(struct file_digester *digester);

/* Add the files in path order. */
void file_digest_add(struct file_digester *digester, struct slice path, mode_t mode,
                     struct slice content);

/* Adds only the mode. The caller knows the checksum and stores it in the result. */
void file_digest_add_mode(struct file_digester *digester, struct slice path, mode_t mode);
void file_digest_end(struct file_digester *digester, struct file_digest *out);

/* The first FILE_DIGEST_SUM_CHARS characters depend on paths and bytes, the rest on
 * modes. */
#define FILE_DIGEST_SUM_CHARS 48
void file_digest_text(const struct file_digest *digest, char text[RELEASE_SUM_TEXT]);

/* Digests all files of a directory. Fails if kvctl export cannot have written it. */
int file_digest_of_folder(const char *folder, struct file_digest *out);

#endif
