/* Versions: kvd's own, of the API it speaks, of the libraries in use. */
#ifndef KVD_NODE_CONFIG_VERSION_H
#define KVD_NODE_CONFIG_VERSION_H

#include <stdbool.h>
#include <stdio.h>

/* The default of --etcd-api-version, and what the etcdctl and etcdutl commands report. */
#define VERSION_API         "3.6.0"
#define VERSION_API_CLUSTER "3.6"

/* The forms in which a member reports its etcd API version. */
struct version_api {
    char server[16];  /* 3.6.1 */
    char cluster[16]; /* 3.6 */
    char storage[16]; /* 3.6.0 */
};

/* Whether --etcd-api-version accepts the text. */
bool version_api_is_valid(const char *text);

/* For NULL or an invalid text, the default. */
struct version_api version_api_of(const char *text);

enum version_of { VERSION_OF_KVD, VERSION_OF_KVCTL };

/* The libraries that read what others send or wrote, each with its version. */
void version_each(enum version_of whose,
                  void (*tell)(void *owner, const char *name, const char *version),
                  void *owner);

/* What kvd --version prints. */
void version_print(FILE *out, const char *api_version);

#endif
