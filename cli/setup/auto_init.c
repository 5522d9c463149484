#include "cli/setup/auto_init.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/setup/container_status.h"
#include "cli/setup/container_volume.h"

#define NO_BACKUPS "no-backups" /* the topic, and the answer that confirms it */
#define ASK_MS     3000

/* The default directory is on the data volume, where only a setup creates it. */
static bool lacks_backups(const struct container *c)
{
    return (c->has_default_backup_dir || access(c->backup_dir, R_OK | X_OK) == 0) &&
           !container_volume_has_backups(c->backup_dir);
}

char *auto_init_answer(const struct container *c, const char *nonce)
{
    return strncmp(nonce, NO_BACKUPS, strlen(NO_BACKUPS)) == 0 && lacks_backups(c)
               ? mem_strdup(NO_BACKUPS)
               : NULL;
}

int auto_init_check(const struct container *c, struct err *err)
{
    const char *unproven = lacks_backups(c) ? NULL : c->own.text;
    struct join_secret secret;

    if (join_secret_read(c->secret_file, &secret, err) != 0) {
        return err->code;
    }
    for (size_t i = 0; unproven == NULL && i < c->n_others; i++) {
        char *answer = container_status_query(&c->others[i], &secret, NO_BACKUPS, ASK_MS);

        if (answer == NULL || strcmp(answer, NO_BACKUPS) != 0) {
            unproven = c->others[i].text;
        }
        free(answer);
    }
    explicit_bzero(&secret, sizeof(secret));
    return unproven == NULL
               ? 0
               : err_set(err, ERR_REFUSED,
                         "no cluster is created automatically, because %s has not proven "
                         "that its KVD_BACKUP_DIR exists and has no backups. Mount that "
                         "directory, or run kvd init",
                         unproven);
}
