/* Who changed what, read in pages from the newest change back: memory stays bounded
 * however long the history is. What comes while it is read is left out. */
#ifndef KVD_CLI_CHANGES_H
#define KVD_CLI_CHANGES_H

#include "base/arena.h"
#include "cli/session.h"
#include "history.pb-c.h"

struct changes {
    int64_t compact_revision;        /* as of the last page; 0: none, or unknown */
    struct session *session;         /* private, like the fields below */
    Kvd__V1__ChangesRequest request; /* of the next page */
    struct arena arena;              /* of the current page */
    int64_t left;                    /* changes still wanted; -1: all */
    bool ended;
};

/* request is copied; its bytes must live as long as the changes. */
void changes_open(struct changes *changes, struct session *session,
                  const Kvd__V1__ChangesRequest *request);

/* The next page in *page, valid until the next call; NULL after the last one. Errors: as
 * client_call. */
int changes_next(struct changes *changes, const Kvd__V1__ChangesResponse **page,
                 struct err *err);
void changes_close(struct changes *changes);

#endif
