/* Each reply says where the next one goes on; the first one fixes the revision. */
#include "cli/changes.h"

#include "base/limits.h"
#include "cli/need_kvd.h"

void changes_open(struct changes *changes, struct session *session,
                  const Kvd__V1__ChangesRequest *request)
{
    *changes = (struct changes){
        .session = session,
        .request = *request,
        .left = request->limit > 0 ? request->limit : -1,
    };
    arena_init(&changes->arena, LIMIT_CLIENT_ARENA);
}

void changes_close(struct changes *changes)
{
    arena_close(&changes->arena);
}

int changes_next(struct changes *changes, const Kvd__V1__ChangesResponse **page,
                 struct err *err)
{
    struct client *client = session_client(changes->session);
    Kvd__V1__ChangesResponse *res;
    int rc;

    *page = NULL;
    if (changes->ended) {
        return 0;
    }
    arena_reset(&changes->arena);
    rc = client_call(client, &client_changes, &changes->request.base, &changes->arena,
                     &res, err);
    if (rc != 0) {
        return rc == ERR_REFUSED
                   ? need_kvd(changes->session, "reading the change history", err)
                   : rc;
    }
    if (changes->request.revision == 0 && res->header != NULL) {
        changes->request.revision = res->header->revision;
    }
    changes->compact_revision = res->compact_revision;
    changes->request.before = res->next;
    if (changes->left > 0) {
        changes->left -= (int64_t)res->n_changes;
        changes->request.limit = changes->left;
    }
    changes->ended = res->next == 0 || changes->left == 0;
    *page = res;
    return 0;
}
