/* A token is "kvdt1_" and the base64url text of these bytes:
 *
 *     3       the total length (big-endian) and a check byte for it
 *     1       flags
 *     32, 64  the CA IDs
 *     32      the secret
 *     ...     the endpoints, and NULs up to a total length that 3 divides
 *     6       the start of the SHA-256 of all preceding bytes
 *
 * The separately checked length tells a truncated token from a mistyped one. */
#include "cli/trust/token.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "cli/secret.h"
#include "node/pki/cert.h"

#define STEM          SECRET_TOKEN_STEM
#define PREFIX        STEM "1_"
#define HEADER_SIZE   3
#define HEADER_CHARS  4
#define CHECKSUM_SIZE 6
#define FIXED_SIZE    (HEADER_SIZE + 1 + KEY_ID_SIZE + TOKEN_SECRET_SIZE + CHECKSUM_SIZE)
#define BYTES_MAX     (FIXED_SIZE + KEY_ID_SIZE + TOKEN_ENDPOINTS_MAX + 2)
#define CHARS_MAX     (BYTES_MAX / 3 * 4)
#define INPUT_MAX     16384

enum { FLAG_MEMBER = 1, FLAG_TWO_CAS = 2 };

static bool is_token_char(int c)
{
    return c < 0x80 && (isalnum(c) || c == '-' || c == '_');
}

static uint8_t length_check(const uint8_t *header)
{
    uint8_t hash[KEY_ID_SIZE];

    cert_hash(slice_of(header, 2), hash);
    return hash[0];
}

static void translate(char *text, size_t len, const char *from, const char *to)
{
    for (size_t i = 0; i < len; i++) {
        const char *found = strchr(from, text[i]);

        if (found != NULL) {
            text[i] = to[found - from];
        }
    }
}

int token_new_secret(struct token *token, uint8_t id[KEY_ID_SIZE], struct err *err)
{
    if (RAND_priv_bytes(token->secret, sizeof(token->secret)) != 1) {
        return err_set(err, ERR_IO, "cannot generate a random secret");
    }
    cert_hash(slice_of(token->secret, sizeof(token->secret)), id);
    return 0;
}

char *token_format(const struct token *token)
{
    uint8_t bytes[BYTES_MAX] = {0};
    uint8_t hash[KEY_ID_SIZE];
    uint8_t *at = bytes + HEADER_SIZE;
    char *text = mem_zero(sizeof(PREFIX) + CHARS_MAX);
    char *body = stpcpy(text, PREFIX);
    size_t len;

    CHECK(token->n_cas == 1 || token->n_cas == 2);
    *at++ =
        (token->for_member ? FLAG_MEMBER : 0) | (token->n_cas == 2 ? FLAG_TWO_CAS : 0);
    at = mempcpy(at, token->ca_ids, token->n_cas * KEY_ID_SIZE);
    at = mempcpy(at, token->secret, TOKEN_SECRET_SIZE);
    at =
        mempcpy(at, token->endpoints, strnlen(token->endpoints, TOKEN_ENDPOINTS_MAX - 1));
    len = ((size_t)(at - bytes) + 2) / 3 * 3 + CHECKSUM_SIZE;
    bytes[0] = (uint8_t)(len >> 8);
    bytes[1] = (uint8_t)len;
    bytes[2] = length_check(bytes);
    cert_hash(slice_of(bytes, len - CHECKSUM_SIZE), hash);
    memcpy(bytes + len - CHECKSUM_SIZE, hash, CHECKSUM_SIZE);
    translate(body, (size_t)EVP_EncodeBlock((uint8_t *)body, bytes, (int)len), "+/",
              "-_");
    explicit_bzero(bytes, sizeof(bytes));
    return text;
}

/* ---- parsing ---- */

/* Finds the prefix of any version. Returns its offset, or text.len. */
static size_t find_prefix(struct slice text, size_t from)
{
    size_t stem = strlen(STEM);

    for (size_t i = from; i + stem + 2 <= text.len; i++) {
        if (memcmp(text.ptr + i, STEM, stem) == 0 && isdigit(text.ptr[i + stem]) &&
            text.ptr[i + stem + 1] == '_') {
            return i;
        }
    }
    return text.len;
}

/* Decodes up to n characters from *at, and returns how many there were. Terminals and
 * mail programs break long lines, so whitespace is skipped. */
static size_t decode(struct slice text, size_t *at, size_t n, uint8_t *out)
{
    char chars[CHARS_MAX];
    size_t got = 0;

    for (; *at < text.len && got < n; ++*at) {
        if (is_token_char(text.ptr[*at])) {
            chars[got++] = (char)text.ptr[*at];
        } else if (!isspace(text.ptr[*at])) {
            break;
        }
    }
    if (got == n) {
        translate(chars, n, "-_", "+/");
        CHECK(EVP_DecodeBlock(out, (const uint8_t *)chars, (int)n) == (int)(n / 4 * 3));
    }
    explicit_bzero(chars, sizeof(chars));
    return got;
}

static int mistyped(struct err *err)
{
    return err_set(err, ERR_INVALID,
                   "the token is mistyped or damaged: its checksum is wrong; copy it "
                   "again");
}

/* The token ended early at this offset, unless an invalid character is within it. */
static int incomplete(struct slice text, size_t at, struct err *err)
{
    if (at + 1 < text.len && is_token_char(text.ptr[at + 1])) {
        return mistyped(err);
    }
    return err_set(err, ERR_INVALID,
                   "the token is truncated: characters are missing; copy all of it");
}

static int unpack(const uint8_t *bytes, size_t len, struct token *out, struct err *err)
{
    const uint8_t *end = bytes + len - CHECKSUM_SIZE;
    const uint8_t *at = bytes + HEADER_SIZE;
    uint8_t hash[KEY_ID_SIZE];
    uint8_t flags = *at++;
    size_t n_cas = (flags & FLAG_TWO_CAS) != 0 ? 2 : 1;
    const uint8_t *endpoints = at + n_cas * KEY_ID_SIZE + TOKEN_SECRET_SIZE;
    size_t n = 0;

    cert_hash(slice_of(bytes, len - CHECKSUM_SIZE), hash);
    if (memcmp(hash, end, CHECKSUM_SIZE) != 0) {
        return mistyped(err);
    }
    while (endpoints + n < end && endpoints[n] > ' ' && endpoints[n] < 0x7f) {
        n++;
    }
    if ((flags & ~(FLAG_MEMBER | FLAG_TWO_CAS)) != 0 || n == 0 ||
        n >= TOKEN_ENDPOINTS_MAX || (endpoints + n < end && endpoints[n] != '\0')) {
        return err_set(err, ERR_INVALID,
                       "the token is malformed; get a new one from kvctl invite");
    }
    *out = (struct token){.for_member = (flags & FLAG_MEMBER) != 0, .n_cas = n_cas};
    memcpy(out->ca_ids, at, n_cas * KEY_ID_SIZE);
    memcpy(out->secret, at + n_cas * KEY_ID_SIZE, TOKEN_SECRET_SIZE);
    memcpy(out->endpoints, endpoints, n);
    return 0;
}

static int parse_body(struct slice text, size_t at, uint8_t bytes[BYTES_MAX],
                      struct token *out, struct err *err)
{
    size_t len;
    size_t rest;

    if (decode(text, &at, HEADER_CHARS, bytes) < HEADER_CHARS) {
        return incomplete(text, at, err);
    }
    len = (size_t)bytes[0] << 8 | bytes[1];
    if (bytes[2] != length_check(bytes) || len % 3 != 0 || len <= FIXED_SIZE ||
        len > BYTES_MAX) {
        return mistyped(err);
    }
    rest = len / 3 * 4 - HEADER_CHARS;
    if (decode(text, &at, rest, bytes + HEADER_SIZE) < rest) {
        return incomplete(text, at, err);
    }
    if (at < text.len && is_token_char(text.ptr[at])) {
        return mistyped(err);
    }
    if (find_prefix(text, at) < text.len) {
        return err_set(err, ERR_INVALID, "there is more than one token; pass only one");
    }
    return unpack(bytes, len, out, err);
}

int token_parse(struct slice text, struct token *out, struct err *err)
{
    size_t at = find_prefix(text, 0);
    uint8_t bytes[BYTES_MAX];
    int rc;

    if (at == text.len) {
        return err_set(err, ERR_INVALID,
                       "this is not a token: those from kvctl invite begin with " PREFIX);
    }
    if (memcmp(text.ptr + at, PREFIX, strlen(PREFIX)) != 0) {
        return err_set(err, ERR_INVALID,
                       "the token is mistyped or from a newer version of kvd: this "
                       "version's tokens begin with " PREFIX);
    }
    rc = parse_body(text, at + strlen(PREFIX), bytes, out, err);
    explicit_bzero(bytes, sizeof(bytes));
    return rc;
}

/* ---- reading ---- */

/* A terminal provides one line; a file or pipe is read to its end. */
static int read_from(int fd, const char *name, struct token *out, struct err *err)
{
    uint8_t text[INPUT_MAX];
    bool terminal = isatty(fd);
    size_t len = 0;
    ssize_t n;
    int rc;

    do {
        n = read(fd, text + len, sizeof(text) - len);
        len += n > 0 ? (size_t)n : 0;
    } while ((n > 0 && !terminal && len < sizeof(text)) || (n < 0 && errno == EINTR));
    if (n < 0) {
        rc = err_set(err, ERR_INVALID, "cannot read the token: %s", strerror(errno));
    } else if (len == 0) {
        rc = err_set(err, ERR_INVALID, "there is no token: the input is empty");
    } else {
        rc = token_parse(slice_of(text, len), out, err);
    }
    explicit_bzero(text, sizeof(text));
    return rc == 0 ? 0 : err_prefix(err, rc, "%s", name);
}

int token_read(const char *argument, struct token *out, struct err *err)
{
    struct slice text = slice_str(argument);
    bool has_prefix = find_prefix(text, 0) < text.len;
    int fd;
    int rc;

    if (strcmp(argument, "-") == 0) {
        return read_from(STDIN_FILENO, "standard input", out, err);
    }
    fd = open(argument, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        rc = read_from(fd, has_prefix ? "the token file" : argument, out, err);
        close(fd);
        return rc;
    }
    if (has_prefix) {
        return token_parse(text, out, err);
    }
    /* A token that has lost its beginning is still a secret. */
    if (strpbrk(argument, "./") == NULL || text.len >= FIXED_SIZE) {
        return err_set(err, ERR_INVALID,
                       "the argument is not a token or a readable file: tokens from "
                       "kvctl invite begin with " PREFIX);
    }
    return err_set(err, ERR_INVALID, "cannot read the token from %s: %s", argument,
                   strerror(errno));
}

/* ---- contents ---- */

void token_set_cas(struct token *token, const Kvd__V1__Authority *authority)
{
    const ProtobufCBinaryData ids[] = {authority->ca_id, authority->next_ca_id};

    token->n_cas = 0;
    for (size_t i = 0; i < ARRAY_LEN(ids); i++) {
        if (ids[i].len == KEY_ID_SIZE) {
            memcpy(token->ca_ids[token->n_cas++], ids[i].data, KEY_ID_SIZE);
        }
    }
}

bool token_has_ca(const struct token *token, const uint8_t id[KEY_ID_SIZE])
{
    for (size_t i = 0; i < token->n_cas; i++) {
        if (memcmp(token->ca_ids[i], id, KEY_ID_SIZE) == 0) {
            return true;
        }
    }
    return false;
}
