/* sha256sum escapes backslash, LF and CR in a path, and then begins the line with a
 * backslash. */
#include "cli/files/release_sum.h"

#include "base/check.h"
#include "base/hex.h"
#include "base/mem.h"

static const char *escape_of(uint8_t byte)
{
    return byte == '\\' ? "\\\\" : byte == '\n' ? "\\n" : byte == '\r' ? "\\r" : NULL;
}

static void add(struct release_sum *sum, const void *bytes, size_t len)
{
    CHECK(EVP_DigestUpdate(sum->lines, bytes, len) == 1);
}

void release_sum_begin(struct release_sum *sum)
{
    sum->lines = EVP_MD_CTX_new();
    CHECK(sum->lines != NULL && EVP_DigestInit_ex(sum->lines, EVP_sha256(), NULL) == 1);
}

void release_sum_hash(struct slice content, uint8_t hash[RELEASE_SUM_BYTES])
{
    CHECK(EVP_Digest(content.ptr, content.len, hash, NULL, EVP_sha256(), NULL) == 1);
}

void release_sum_add(struct release_sum *sum, struct slice path, struct slice content)
{
    uint8_t hash[RELEASE_SUM_BYTES];

    release_sum_hash(content, hash);
    release_sum_add_hash(sum, path, hash);
}

void release_sum_add_hash(struct release_sum *sum, struct slice path,
                          const uint8_t hash[RELEASE_SUM_BYTES])
{
    char text[RELEASE_SUM_TEXT];
    bool escaped = false;

    hex_encode(hash, RELEASE_SUM_BYTES, text);
    for (size_t i = 0; i < path.len; i++) {
        escaped |= escape_of(path.ptr[i]) != NULL;
    }
    add(sum, "\\", escaped);
    add(sum, text, strlen(text));
    add(sum, "  ", 2);
    for (size_t i = 0; i < path.len; i++) {
        const char *escape = escape_of(path.ptr[i]);

        add(sum, escape != NULL ? escape : (const char *)path.ptr + i,
            escape != NULL ? 2 : 1);
    }
    add(sum, "\n", 1);
}

void release_sum_end(struct release_sum *sum, char text[RELEASE_SUM_TEXT])
{
    uint8_t hash[RELEASE_SUM_BYTES];

    CHECK(EVP_DigestFinal_ex(sum->lines, hash, NULL) == 1);
    EVP_MD_CTX_free(sum->lines);
    sum->lines = NULL;
    hex_encode(hash, RELEASE_SUM_BYTES, text);
}
