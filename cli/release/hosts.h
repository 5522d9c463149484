/* What hosts report (hosts_report.h), set against what they are to run. */
#ifndef KVD_CLI_RELEASE_HOSTS_H
#define KVD_CLI_RELEASE_HOSTS_H

#include "cli/files/hosts_report.h"
#include "cli/files/pointers.h"
#include "cli/session.h"

struct host_info {
    const char *name; /* for people: "web-1", or "web-1/app" of a lower layer */
    struct host host;
    struct slice release; /* id of what it runs; len 0: not known, as the next two */
    struct slice wanted;  /* what it was to run when it reported */
    struct slice trying;  /* what is on trial there; len 0: nothing */
    struct slice meant;   /* what it is to run now, since this pointer says so */
    const struct release_pointer *pointer; /* NULL: none is for it */
    enum host_state state;
    struct slice why;
    int64_t rev;    /* of the report */
    int64_t age_ms; /* since it was heard; -1: the report has no lease */
    bool here;      /* it is in contact: heard within a minute */
};

struct hosts {
    struct release_pointers pointers;
    struct host_info *items; /* in the order of their names */
    size_t n;
    int64_t revision; /* of the reports */
};

/* What its items point to lives in the arena. */
int hosts_read(struct hosts *hosts, struct client *client, const char *prefix,
               struct arena *arena, struct err *err);
void hosts_free(struct hosts *hosts);

/* Tells on stderr when hosts report, but none of them is called so or has this label: a
 * release for it waits for nobody. */
void hosts_remark_nobody(struct session *session, const char *prefix, const char *who);

/* What became on a host of the release that it is to run. */
enum host_answer {
    HOST_TOOK,
    HOST_TAKES,    /* it has not said yet */
    HOST_TOOK_NOT, /* it runs another one, and will until somebody switches again */
};

enum host_answer host_answer(const struct host_info *info);

#define HOSTS_WAIT_HELP "wait until the hosts run the release; fail if one refuses it"

/* Waits until all hosts in contact that follow the pointer of step->who run step->to, and
 * prints how many these are. EXIT_HOST: one took it not, or not until then (clock_ms), or
 * there is none; err is the sentence. */
enum exit_code release_wait(struct session *session, const char *prefix,
                            const struct release_step *step, int64_t until_ms,
                            struct err *err);

/* "refused v2: unknown directive (runs v1)", for one that is here; to be freed. */
char *host_trouble_text(const struct host_info *info);

/* "runs v2, but server.conf was edited there", for one that took it; NULL: all is well.
 */
char *host_remark_text(const struct host_info *info);

#define HOSTS_AGE_MAX 24

/* "40s", "12m", "3h", "5d". */
void hosts_age_text(int64_t age_ms, char out[HOSTS_AGE_MAX]);

#endif
