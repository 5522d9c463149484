/* Builds a JSON Web Token from plain input. Mutating base64 text rarely gives valid
 * JSON, so the header and the claims would otherwise stay unexplored. */
#ifndef KVD_TESTS_FUZZ_FUZZ_JWS_H
#define KVD_TESTS_FUZZ_FUZZ_JWS_H

#include <openssl/evp.h>
#include <string.h>

#include "base/mem.h"
#include "tests/fuzz/fuzz.h"

/* Writes base64url without padding, and returns its end. */
static inline char *fuzz_base64url(char *out, struct slice bytes)
{
    EVP_EncodeBlock((unsigned char *)out, bytes.ptr, (int)bytes.len);
    for (; *out != '\0' && *out != '='; out++) {
        if (*out == '+' || *out == '/') {
            *out = *out == '+' ? '-' : '_';
        }
    }
    return out;
}

/* The first two lines are the header and the claims, and the rest is the signature. The
 * caller frees the token. */
static inline char *fuzz_jws(struct slice bytes)
{
    struct fuzz in = {bytes};
    char *token = mem_alloc(2 * bytes.len + 16);
    char *end = token;

    for (int part = 0; part < 2; part++) {
        const uint8_t *newline = memchr(in.left.ptr, '\n', in.left.len);
        size_t len = newline != NULL ? (size_t)(newline - in.left.ptr) : in.left.len;

        end = fuzz_base64url(end, fuzz_bytes(&in, len));
        *end++ = '.';
        fuzz_byte(&in);
    }
    *fuzz_base64url(end, fuzz_rest(&in)) = '\0';
    return token;
}

#endif
