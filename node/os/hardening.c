#include "node/os/hardening.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/log.h"

#define OTHERS (S_IRWXG | S_IRWXO)

void hardening_begin(void)
{
    prctl(PR_SET_DUMPABLE, 0);
    umask(OTHERS);
}

void hardening_allow_core_files(void)
{
    struct rlimit limit;

    prctl(PR_SET_DUMPABLE, 1);
    if (getrlimit(RLIMIT_CORE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_CORE, &limit);
    }
    log_warn("core-files",
             "core dumps are enabled: a core file would contain private keys, auth "
             "tokens and data",
             LOG_TEXT("option", "core-files"));
}

static void take_rights(int fd, const char *path, mode_t mode)
{
    char text[8];

    snprintf(text, sizeof(text), "%04o", mode);
    if (fchmod(fd, mode & ~(mode_t)OTHERS) == 0) {
        log_warn("directory-mode",
                 "removed group and other permissions from this directory",
                 LOG_TEXT("directory", path), LOG_TEXT("mode", text));
    } else {
        log_warn("directory-mode",
                 "other users have access to this directory; restrict it with chmod 700",
                 LOG_TEXT("directory", path), LOG_TEXT("mode", text),
                 LOG_TEXT("error", strerror(errno)));
    }
}

void hardening_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct stat st;

    if (fd >= 0 && fstat(fd, &st) == 0 && (st.st_mode & OTHERS) != 0) {
        take_rights(fd, path, st.st_mode & 07777);
    }
    if (fd >= 0) {
        close(fd);
    }
}
