/* A library for LD_PRELOAD that takes features away from a program and its children.
 *
 *     REFUSE_CALLS=ERRNO   a seccomp filter answers newer system calls with that error
 *     REFUSE_CLONE3=ERRNO  the same for clone3
 *     LIKE_NFS=1           the restrictions of network and FUSE file systems together */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool like_nfs;

static void refuse_call(unsigned number, const char *error)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | strtoul(error, NULL, 10)),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof(steps) / sizeof(steps[0]), steps};

    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) != 0) {
        perror("seccomp");
        _exit(EXIT_FAILURE);
    }
}

__attribute__((constructor)) static void start(void)
{
    static const unsigned newer[] = {
        SYS_close_range, SYS_renameat2,  SYS_memfd_create,      SYS_faccessat2,
        SYS_openat2,     SYS_pidfd_open, SYS_pidfd_send_signal, SYS_io_uring_setup};
    const char *calls = getenv("REFUSE_CALLS");
    const char *clone3 = getenv("REFUSE_CLONE3");

    for (size_t i = 0; calls != NULL && i < sizeof(newer) / sizeof(newer[0]); i++) {
        refuse_call(newer[i], calls);
    }
    if (clone3 != NULL) {
        refuse_call(SYS_clone3, clone3);
    }
    like_nfs = getenv("LIKE_NFS") != NULL;
}

static int fail(int why)
{
    errno = why;
    return -1;
}

static bool has_type(int fd, mode_t type)
{
    struct stat st;

    return fstat(fd, &st) == 0 && (st.st_mode & S_IFMT) == type;
}

int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags)
{
    if (flags == 0) {
        return renameat(from_dir, from, to_dir, to);
    }
    return like_nfs ? fail(EINVAL)
                    : (int)syscall(SYS_renameat2, from_dir, from, to_dir, to, flags);
}

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags)
{
    return like_nfs ? fail(EPERM)
                    : (int)syscall(SYS_linkat, from_dir, from, to_dir, to, flags);
}

int flock(int fd, int how)
{
    if (like_nfs && (how & LOCK_EX) != 0 && has_type(fd, S_IFREG) &&
        (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY) {
        return fail(EBADF);
    }
    return (int)syscall(SYS_flock, fd, how);
}

int fsync(int fd)
{
    return like_nfs && has_type(fd, S_IFDIR) ? fail(EINVAL) : (int)syscall(SYS_fsync, fd);
}
