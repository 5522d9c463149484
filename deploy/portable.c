/* Linked into the make tarball programs. libcrypt.a needs a function that glibc added in
 * 2.36; defining it here lets them run on older versions. */
#include <stddef.h>
#include <stdlib.h>
#include <sys/random.h>

void arc4random_buf(void *bytes, size_t len);

void arc4random_buf(void *bytes, size_t len)
{
    unsigned char *at = bytes;

    while (len > 0) {
        size_t part = len < 256 ? len : 256; /* getentropy's limit per call */

        if (getentropy(at, part) != 0) {
            abort();
        }
        at += part;
        len -= part;
    }
}
