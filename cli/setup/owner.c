#include "cli/setup/owner.h"

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

/* setfsuid clears this capability. A container's root may not have it at all. */
static void keep_reading(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {0};

    if (syscall(SYS_capget, &header, sets) == 0) {
        sets[0].effective |= sets[0].permitted & CAP_TO_MASK(CAP_DAC_READ_SEARCH);
        (void)syscall(SYS_capset, &header, sets);
    }
}

int owner_enter(struct installation *in, struct err *err)
{
    if (!in->sets_owner || in->owner_depth++ > 0) {
        return 0;
    }
    setfsgid(in->gid);
    setfsuid(in->uid);
    /* Both return the previous value, and never an error. */
    if ((gid_t)setfsgid((gid_t)-1) != in->gid || (uid_t)setfsuid((uid_t)-1) != in->uid) {
        owner_leave(in);
        return err_set(err, ERR_REFUSED,
                       "cannot act as user %u, who owns %s; root needs CAP_SETUID and "
                       "CAP_SETGID",
                       (unsigned)in->uid, in->trust_dir);
    }
    keep_reading();
    return 0;
}

void owner_leave(struct installation *in)
{
    if (in->sets_owner && --in->owner_depth == 0) {
        setfsuid(geteuid());
        setfsgid(getegid());
    }
}
