/* Only the endpoints are read from the renewal state, so kvctl can add other fields. */
#include "cli/lib/login_dir.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/small_file.h"

bool login_dir_is_named(const char *name)
{
    return name != NULL && strchr(name, '/') != NULL;
}

char *login_dir_absolute(const char *dir)
{
    char *cwd = dir[0] != '/' ? getcwd(NULL, 0) : NULL;
    char *path = cwd != NULL ? mem_printf("%s/%s", cwd, dir) : mem_strdup(dir);

    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/'; len--) {
        path[len - 1] = '\0';
    }
    free(cwd);
    return path;
}

json_t *login_dir_context(const char *dir, const char *endpoints)
{
    char *path = login_dir_absolute(dir);
    json_t *context = json_pack("{s:s, s:s++, s:s++, s:s++}", "endpoints", endpoints,
                                "cacert", path, "/", CREDENTIALS_CA, "cert", path, "/",
                                CREDENTIALS_CERT, "key", path, "/", CREDENTIALS_KEY);

    free(path);
    return context;
}

static int parse(const char *dir, struct slice text, json_t **out, struct err *err)
{
    json_t *state = json_loadb((const char *)text.ptr, text.len, 0, NULL);
    const json_t *endpoints = json_object_get(state, "endpoints");
    int rc = 0;

    if (json_string_length(endpoints) == 0) {
        rc = err_set(err, ERR_INVALID,
                     "%s/" CREDENTIALS_STATE " is damaged; run kvctl login again", dir);
    } else if ((*out = login_dir_context(dir, json_string_value(endpoints))) == NULL) {
        rc = err_set(err, ERR_INVALID, "the login directory's path is not UTF-8");
    }
    json_decref(state);
    return rc;
}

int login_dir_read(const char *dir, json_t **out, struct err *err)
{
    char *path = mem_printf("%s/" CREDENTIALS_STATE, dir);
    struct buf text = BUF_INIT(MIB);
    struct err why = {0};
    int rc;

    if (small_file_read(path, &text, &why) == 0) {
        rc = parse(dir, buf_slice(&text), out, err);
    } else if (access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR)) {
        rc = err_set(err, ERR_NOT_FOUND,
                     "%s is not a login directory: it has no " CREDENTIALS_STATE
                     "; create one with kvctl login TOKEN --dir %s",
                     dir, dir);
    } else {
        rc = err_set(err, ERR_INVALID,
                     "%s; the program's user needs access to the directory and its files",
                     why.text);
    }
    buf_close(&text);
    free(path);
    return rc;
}
