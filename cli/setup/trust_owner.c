#include "cli/setup/trust_owner.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/pki/trust_dir.h"

/* The directory's owner could replace the new file with a link to one of root's. */
static int give_to_owner(const char *dir, const char *path)
{
    struct stat owner, file;
    int rc = 0;
    int fd;

    if (geteuid() != 0) {
        return 0;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) {
        return -errno;
    }
    if (stat(dir, &owner) != 0 || fstat(fd, &file) != 0) {
        rc = -errno;
    } else if (file.st_nlink != 1) {
        rc = -EMLINK;
    } else if (file.st_uid != owner.st_uid) {
        rc = fchown(fd, owner.st_uid, owner.st_gid) == 0 && fsync(fd) == 0 ? 0 : -errno;
    }
    close(fd);
    return rc;
}

void trust_owner_keep(void)
{
    trust_dir_on_create(give_to_owner);
}
