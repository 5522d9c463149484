/* Classifies server errors: whether a retry is safe, and which hint to show. */
#ifndef KVD_LIB_REFUSAL_H
#define KVD_LIB_REFUSAL_H

#include <stdbool.h>

struct refusal {
    bool not_taken;     /* the write was not accepted; safe to retry elsewhere */
    const char *advice; /* a hint for the user, or NULL */
};

/* text must match the server's message exactly. */
struct refusal refusal_of(const char *text);

#endif
