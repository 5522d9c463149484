#include "node/offline/etcd_layout.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/disk_posix.h"
#include "base/mem.h"
#include "node/datadir/contents.h"

bool etcd_layout_has(const char *dir, const char *name)
{
    char *path = mem_printf("%s/%s", dir, name);
    bool found = access(path, F_OK) == 0;

    free(path);
    return found;
}

static bool is_data_dir(const char *dir)
{
    return contents_has_member(disk_posix(), dir);
}

char *etcd_layout_default(const char *name)
{
    char *etcd = mem_printf("%s.etcd", name);
    char *kvd = mem_printf("%s.kvd", name);
    bool keeps_kvd =
        is_data_dir(kvd) && !is_data_dir(etcd) && !etcd_layout_has(etcd, "member");

    free(keeps_kvd ? etcd : kvd);
    return keeps_kvd ? kvd : etcd;
}

int etcd_layout_find(char **out, const char *dir, const char *name, struct err *err)
{
    char *top = dir != NULL ? mem_strdup(dir) : etcd_layout_default(name);
    char *member = mem_printf("%s/member", top);
    bool direct = is_data_dir(top);
    int rc = 0;

    if (top[0] == '\0') {
        rc = err_set(err, ERR_INVALID, "--data-dir is empty: is the variable set?");
    } else if (etcd_layout_has(member, "wal") || etcd_layout_has(member, "snap")) {
        rc = err_set(err, ERR_INVALID,
                     "%s contains etcd data, which kvd cannot use directly; move it away "
                     "and restore a snapshot of it with kvd's etcdutl",
                     member);
    } else if (direct && is_data_dir(member)) {
        rc = err_set(err, ERR_INVALID,
                     "both %s and its subdirectory member contain kvd data; to use the "
                     "subdirectory, move all other files away, or else move it away",
                     top);
    } else {
        *out = mem_strdup(direct ? top : member);
    }
    free(member);
    free(top);
    return rc;
}
