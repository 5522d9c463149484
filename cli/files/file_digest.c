/* The modes are hashed with their paths. */
#include "cli/files/file_digest.h"

#include "base/check.h"
#include "base/hex.h"
#include "base/limits.h"
#include "cli/files/folder_read.h"

#define PERMISSIONS 0777

void file_digest_begin(struct file_digester *digester)
{
    release_sum_begin(&digester->sum);
    digester->modes = EVP_MD_CTX_new();
    CHECK(digester->modes != NULL &&
          EVP_DigestInit_ex(digester->modes, EVP_sha256(), NULL) == 1);
}

void file_digest_add_mode(struct file_digester *digester, struct slice path, mode_t mode)
{
    uint32_t head[] = {mode & PERMISSIONS, (uint32_t)path.len};

    EVP_DigestUpdate(digester->modes, head, sizeof(head));
    EVP_DigestUpdate(digester->modes, path.ptr, path.len);
}

void file_digest_add(struct file_digester *digester, struct slice path, mode_t mode,
                     struct slice content)
{
    release_sum_add(&digester->sum, path, content);
    file_digest_add_mode(digester, path, mode);
}

void file_digest_end(struct file_digester *digester, struct file_digest *out)
{
    release_sum_end(&digester->sum, out->sum);
    CHECK(EVP_DigestFinal_ex(digester->modes, out->modes, NULL) == 1);
    EVP_MD_CTX_free(digester->modes);
}

void file_digest_text(const struct file_digest *digest, char text[RELEASE_SUM_TEXT])
{
    hex_encode(digest->modes, RELEASE_SUM_BYTES, text);
    memcpy(text, digest->sum, FILE_DIGEST_SUM_CHARS); /* replaces the leading digits */
}

static int add_file(struct file_digester *digester, const struct tree *tree,
                    const struct tree_file *file)
{
    struct arena arena = {.max = LIMIT_CLIENT_ARENA};
    struct slice content;
    int rc = tree_read(tree, file, &arena, &content, NULL);

    if (rc == 0) {
        file_digest_add(digester, slice_str(file->path), file->mode, content);
    }
    arena_close(&arena);
    return rc;
}

int file_digest_of_folder(const char *folder, struct file_digest *out)
{
    struct tree tree;
    struct file_digester digester;
    int rc = tree_open(&tree, folder, false, NULL);

    if (rc != 0) {
        return rc;
    }
    file_digest_begin(&digester);
    for (size_t i = 0; rc == 0 && i < tree.n; i++) {
        rc = add_file(&digester, &tree, &tree.files[i]);
    }
    file_digest_end(&digester, out);
    tree_close(&tree);
    return rc;
}
