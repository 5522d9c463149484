/* What a server that is not kvd's is told apart by. */
#include "cli/need_kvd.h"

#include "api/status.h"

int need_kvd(struct session *session, const char *what, struct err *err)
{
    struct client *client = session_client(session);
    char where[ENDPOINT_TEXT_MAX];

    if (client_status_code(client) != GRPC_UNIMPLEMENTED) {
        return ERR_REFUSED;
    }
    client_endpoint(client, where);
    return err_set(err, ERR_UNSUPPORTED,
                   "%s: %s needs a kvd server of this version or newer", where, what);
}
