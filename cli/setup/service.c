#include "cli/setup/service.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/setup/container.h"

#define UNIT       SERVICE_NAME
#define LINKS_DIR  "/etc/systemd/system"
#define OUTPUT_MAX 8192
#define USE_DIR    "or pass --dir DIR to set up a member that you start yourself"

/* ---- child processes ---- */

/* Such variables would override the configuration file, but only outside the unit. */
static void drop_server_variables(void)
{
    char **kept = environ;

    for (char **entry = environ; *entry != NULL; entry++) {
        if (strncmp(*entry, "KVD_", 4) != 0 && strncmp(*entry, "ETCD_", 5) != 0) {
            *kept++ = *entry;
        }
    }
    *kept = NULL;
}

static bool drop_root(const struct installation *in)
{
    const struct passwd *user = getpwuid(in->uid);

    return chdir("/") == 0 &&
           (user != NULL ? initgroups(user->pw_name, in->gid) : setgroups(0, NULL)) ==
               0 &&
           setgid(in->gid) == 0 && setuid(in->uid) == 0;
}

static void become(const struct installation *in, const char *const *argv, bool is_kvd,
                   int output)
{
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    drop_server_variables();
    if (!is_kvd) {
        close(in->lock); /* systemctl can wait for long */
    }
    if (!is_kvd || !in->sets_owner || drop_root(in)) {
        execvp(argv[0], (char *const *)argv);
    }
    dprintf(STDERR_FILENO, "%s", strerror(errno));
    _exit(127);
}

/* Keeps the beginning of the output, without the final newline. */
static void read_output(int fd, char output[OUTPUT_MAX])
{
    char rest[512];
    size_t len = 0;
    ssize_t n;

    while (len < OUTPUT_MAX - 1 &&
           (n = read(fd, output + len, OUTPUT_MAX - 1 - len)) > 0) {
        len += (size_t)n;
    }
    do {
        n = read(fd, rest, sizeof(rest));
    } while (n > 0);
    output[len > 0 && output[len - 1] == '\n' ? len - 1 : len] = '\0';
}

static int run(const struct installation *in, const char *const *argv, bool is_kvd,
               char output[OUTPUT_MAX], struct err *err)
{
    int ends[2];
    int status;
    pid_t pid;

    output[0] = '\0';
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return err_set(err, ERR_IO, "cannot run %s: %s", argv[0], strerror(errno));
    }
    pid = fork();
    if (pid == 0) {
        become(in, argv, is_kvd, ends[1]);
    }
    close(ends[1]);
    read_output(ends[0], output);
    close(ends[0]);
    if (pid < 0 || waitpid(pid, &status, 0) != pid) {
        return err_set(err, ERR_IO, "cannot run %s: %s", argv[0], strerror(errno));
    }
    if (WIFSIGNALED(status) && output[0] != '\0') { /* it may name a remedy */
        (void)fprintf(stderr, "%s\n", output);
    }
    if (status != 0) {
        return err_set(err, ERR_IO, "%s %s failed: %s", argv[0], argv[1],
                       WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : output);
    }
    return 0;
}

int service_run_kvd(struct installation *in, const char *const *argv, struct err *err)
{
    char output[OUTPUT_MAX];
    int rc = run(in, argv, true, output, err);
    const char *option = rc != 0 ? strstr(output, "choose another --data-dir") : NULL;

    if (option != NULL) { /* kvd init and kvd join do not have that option */
        return err_set(err, rc, "%.*schoose another place with --dir",
                       (int)(option - output), output);
    }
    return rc;
}

/* ---- a container's supervisor ---- */

static int pause_supervisor(struct installation *in, struct err *err)
{
    in->stopped = container_lock(in->container, LOCK_PAUSE, true) &&
                  container_lock(in->container, LOCK_MEMBER, true);
    return in->stopped ? 0
                       : err_set(err, ERR_IO, "cannot lock a file in %s: %s", in->root,
                                 strerror(errno));
}

static void resume_supervisor(struct container *c)
{
    c->failures_before = container_failures(c);
    container_unlock(c, LOCK_MEMBER);
    container_unlock(c, LOCK_PAUSE);
}

static enum service_state supervised_state(const struct container *c)
{
    if (container_failures(c) != c->failures_before) {
        return SERVICE_FAILED;
    }
    return container_is_locked(c, LOCK_MEMBER) ? SERVICE_RUNNING : SERVICE_STOPPED;
}

/* ---- systemd ---- */

static int systemctl(const struct installation *in, const char *verb, const char *option,
                     char output[OUTPUT_MAX], struct err *err)
{
    const char *argv[] = {"systemctl", verb, option, UNIT, NULL};

    return run(in, argv, false, output, err);
}

/* Returns the word that follows the label in the output of systemctl show, or "". */
static const char *word_after(struct installation *in, const char *output,
                              const char *label)
{
    const char *word = strstr(output, label);

    if (word == NULL) {
        return "";
    }
    word += strlen(label);
    return installation_printf(in, "%.*s", (int)strcspn(word, " \n"), word);
}

int service_locate(struct installation *in, struct err *err)
{
    char output[OUTPUT_MAX];
    const struct passwd *user;

    if (geteuid() != 0) {
        return err_set(err, ERR_REFUSED,
                       "setting up the kvd service needs root; use sudo, " USE_DIR);
    }
    if (systemctl(in, "show", "--property=LoadState,User,ExecStart", output, NULL) != 0 ||
        strcmp(word_after(in, output, "LoadState="), "loaded") != 0) {
        return err_set(err, ERR_NOT_FOUND,
                       "systemd is not running, or " UNIT " is missing or masked; "
                       "install the kvd package, " USE_DIR);
    }
    in->config_file = word_after(in, output, " --config-file ");
    user = getpwnam(word_after(in, output, "User="));
    if (in->config_file[0] != '/' || user == NULL) {
        return err_set(err, ERR_INVALID,
                       UNIT " needs an existing User and --config-file FILE, as in the "
                            "kvd package; correct that, " USE_DIR);
    }
    in->sets_owner = true;
    in->uid = user->pw_uid;
    in->gid = user->pw_gid;
    in->data_dir = "/var/lib/kvd";
    in->trust_dir = "/var/lib/kvd-trust";
    in->backup_dir = SERVICE_BACKUP_DIR;
    in->log_dir = "/var/log/kvd";
    return 0;
}

enum service_state service_state(const struct installation *in)
{
    char output[OUTPUT_MAX];

    if (in->container != NULL) {
        return supervised_state(in->container);
    }
    if (systemctl(in, "show", "--property=SubState", output, NULL) != 0 ||
        strstr(output, "=dead") != NULL) {
        return SERVICE_STOPPED;
    }
    return strstr(output, "=failed") != NULL || strstr(output, "=auto-restart") != NULL
               ? SERVICE_FAILED
               : SERVICE_RUNNING;
}

int service_stop(struct installation *in, struct err *err)
{
    char output[OUTPUT_MAX];

    if (in->container != NULL) {
        return pause_supervisor(in, err);
    }
    in->stopped = systemctl(in, "show", "--property=SubState", output, NULL) == 0 &&
                  strstr(output, "=dead") == NULL && strstr(output, "=failed") == NULL;
    return systemctl(in, "stop", "--quiet", output, err);
}

void service_resume(struct installation *in)
{
    char output[OUTPUT_MAX];
    struct err err;

    if (in->stopped && in->container != NULL) {
        resume_supervisor(in->container);
    } else if (in->stopped && systemctl(in, "start", "--no-block", output, &err) != 0) {
        fprintf(stderr, "warning: the member remains stopped: %s\n", err.text);
    }
    in->stopped = false;
}

bool service_is_enabled(const struct installation *in)
{
    char output[OUTPUT_MAX];

    return in->container != NULL ||
           systemctl(in, "is-enabled", "--quiet", output, NULL) == 0;
}

/* systemctl does not sync the link that it creates. */
int service_enable(struct installation *in, struct err *err)
{
    char output[OUTPUT_MAX];
    int rc = in->packaged ? systemctl(in, "enable", "--quiet", output, err) : 0;
    int fd;

    if (rc != 0 || !in->packaged) {
        return rc;
    }
    fd = open(access(LINKS_DIR, F_OK) == 0 ? LINKS_DIR : "/etc",
              O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || syncfs(fd) != 0) {
        rc = err_set(err, ERR_IO,
                     "cannot sync " LINKS_DIR
                     ": %s; correct that, and repeat this command",
                     strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return rc;
}

int service_start(struct installation *in, struct err *err)
{
    char output[OUTPUT_MAX];
    const char *verb;

    if (in->container != NULL) {
        resume_supervisor(in->container);
        return 0;
    }
    /* Unlike start, restart also skips the delay after an earlier failure. */
    verb = service_state(in) == SERVICE_FAILED ? "restart" : "start";
    (void)systemctl(in, "reset-failed", "--quiet", output, NULL);
    return systemctl(in, verb, "--no-block", output, err);
}
