/* A joining member needs its certificate before it opens the data directory. The
 * directory is therefore checked and durably created here, so that a wrong --data-dir,
 * such as etcd's, is rejected before any file in it is written. */
#include "node/datadir/auto_tls.h"

#include "node/datadir/contents.h"
#include "node/datadir/datadir.h"
#include "node/datadir/identity.h"
#include "node/datadir/replaced.h"

int auto_tls_prepare(const struct config *config, struct disk *disk, struct err *err)
{
    struct identity identity;
    int rc;

    if (!config->client_tls.self_signed && !config->peer_tls.self_signed) {
        return 0;
    }
    /* Opening the directory reports a retired member or a damaged identity. */
    if (replaced_check(disk, config->data_dir, NULL) != 0 ||
        contents_has_run(disk, config->data_dir) ||
        identity_load(&identity, disk, config->data_dir, NULL) != ERR_NOT_FOUND) {
        return 0;
    }
    rc = datadir_judge_new(disk, config->data_dir, err);
    return rc == 0 ? datadir_make(disk, config->data_dir, err) : rc;
}
