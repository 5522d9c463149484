#include "cli/setup/setup_main.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "cli/help.h"
#include "cli/history/moment.h"
#include "cli/history/restore_files.h"
#include "cli/input.h"
#include "cli/print/fill.h"
#include "cli/secret.h"
#include "cli/setup/container_beacon.h"
#include "cli/setup/container_setup.h"
#include "cli/setup/drill.h"
#include "cli/setup/network.h"
#include "cli/setup/replacement.h"
#include "cli/setup/steps.h"
#include "cli/setup/supervise.h"
#include "cli/setup/trust_owner.h"
#include "cli/trust/lifetime_option.h"
#include "node/os/apply_failure.h"

#define EXIT_USAGE 2 /* as kvd's for an invalid configuration */
#define TIMEOUT_MS (INT64_C(5) * 60 * 1000)

#define AT(field) offsetof(struct setup_options, field)

#define N_INIT_SPECS 12 /* the last ones, which kvd join does not have */

static const struct option_spec specs[] = {
    {"address", 0, OPTION_TEXT, AT(address), "HOST[:PORT]",
     "IP address or host name at which clients and members reach this machine; PORT is "
     "the client port"},
    {"name", 0, OPTION_TEXT, AT(name), "NAME",
     "name of the member (default: the host name, made unique)"},
    {"dir", 0, OPTION_TEXT, AT(dir), "DIR",
     "put all files below this directory, and do not start the member"},
    {"client-port", 0, OPTION_NUMBER, AT(client_port), "PORT",
     "port for clients (default: 2379)"},
    {"peer-port", 0, OPTION_NUMBER, AT(peer_port), "PORT",
     "port for other members (default: the client port plus 1)"},
    {"listen", 0, OPTION_TEXT, AT(listen), "IP",
     "local address to listen on if it differs from --address, as behind NAT"},
    {"timeout", 0, OPTION_DURATION, AT(timeout_ms), "TIME",
     "maximum time to wait for the member to become ready (default: 5m), and for the "
     "cluster to answer a join (default: 15s)"},
    {"dry-run", 0, OPTION_FLAG, AT(dry_run), NULL,
     "run the checks, print what would happen, and change nothing"},
    {"force", 0, OPTION_FLAG, AT(force), NULL,
     "continue although a quorum or a better survivor of the old cluster answers, or a "
     "newer CA than --ca-key is known; beside a quorum, the result is a test copy "
     "(frozen; use --test instead)"},
    {"help", 'h', OPTION_FLAG, AT(help), NULL, "print this help and exit"},
    {"cert-hosts", 0, OPTION_TEXT, AT(cert_hosts), "HOSTS",
     "comma-separated further names or IP addresses for every member's certificate, such "
     "as a load balancer's"},
    {"cert-lifetime", 0, OPTION_TEXT, AT(lifetime), "TIME",
     "lifetime of the certificates of members and users, which are renewed "
     "automatically (default: 365d)"},
    {"from", 0, OPTION_TEXT, AT(from), "BACKUPS",
     "restore a snapshot file, a data directory that is not in use, or the newest state "
     "in a tree of backups"},
    {"at", 0, OPTION_TEXT, AT(at), "TIME",
     "with --from: restore the state just before this time, such as 2h (ago) or "
     "\"2026-12-18 "
     "15:30\" (default: the latest)"},
    {"rev", 0, OPTION_NUMBER, AT(revision), "N", "with --from: restore this revision"},
    {"stop-before", 0, OPTION_TEXT, AT(stop_before), "ENTRY:POS",
     "with --from: " STOP_BEFORE_HELP},
    {"pipe", 0, OPTION_TEXT, AT(pipe), "COMMAND",
     "with --from: pipe each file through this shell command, for example to decrypt it"},
    {"allow-gap", 0, OPTION_FLAG, AT(allow_gap), NULL,
     "with --from: accept an older state if archive files are missing or damaged"},
    {"test", 0, OPTION_FLAG, AT(test), NULL,
     "with --from: make a test copy that replaces nothing, in a --dir that does not "
     "exist "
     "yet (default: a new directory in TMPDIR or /var/tmp)"},
    {"from-survivor", 0, OPTION_FLAG, AT(from_survivor), NULL,
     "after quorum loss, create the cluster from this member's data"},
    {"ca-key", 0, OPTION_TEXT, AT(ca_key), "FILE",
     "in a recovery: the saved ca.key, or - for stdin, so that clients keep their "
     "certificates (default: "
     "that of the trust directory, or a new CA)"},
    {"past", 0, OPTION_NUMBER, AT(past), "N",
     "in a recovery: the highest revision or fencing token known to have been issued"},
};

static const char init_help[] =
    "kvd init: create a secure cluster with this machine as its first member\n\n"
    "Usage: kvd init [OPTIONS]\n\n"
    "Run this command on one machine, and kvd join on the others. It creates an\n"
    "empty cluster, or recovers one from backups or from a surviving member.\n\n"
    "Examples:\n"
    "  kvd init --address 10.0.0.1                # create an empty cluster\n"
    "  kvd init --from-survivor                   # recover from quorum loss\n"
    "  kvd init --from /var/backups/kvd           # restore the latest state\n"
    "  kvd init --from /var/backups/kvd --test    # test the backups\n\n"
    "A new cluster:\n\n"
    "The command creates a certificate authority (CA) and an administrator's\n"
    "context for kvctl. It writes a kvd.yaml with mutual TLS, authentication and\n"
    "daily backups. It then prints two kvd join commands that add further members.\n"
    "Without --address, the member uses the address of the default route.\n\n"
    "Recovery:\n\n"
    "With --from or --from-survivor, the cluster starts with recovered data. The\n"
    "command verifies that data first, and reports what was lost. It keeps this\n"
    "member's settings, and moves its old files to a replaced-until-* subdirectory.\n"
    "First stop the other old members, even if they accept no writes. The command\n"
    "refuses if a quorum answers, but cannot detect one that it does not reach.\n\n"
    "Test copies:\n\n"
    "With --from and --test, the command makes a separate copy, and prints how to\n"
    "start, query and remove it. It contacts no member, and works even beside a\n"
    "running one. The copy has a new directory, its own CA and free loopback ports,\n"
    "but no service and no backups. A --ca-key is only checked, not installed.\n\n"
    "Containers:\n\n"
    "In a container of kvd supervise, run the command through docker exec or kubectl\n"
    "exec. It takes the directory, name and address from the environment, and waits\n"
    "until the empty containers have joined.\n\n"
    "To create an empty cluster, it requires that every container reports an empty\n"
    "volume and no backups. --force accepts containers that have backups or do not\n"
    "respond, but never one that reports a volume with data.\n\n";

static const char join_help[] =
    "kvd join: add this machine to a cluster\n\n"
    "Usage: kvd join [OPTIONS] TOKEN|FILE|-\n\n"
    "The token comes from kvd init or kvctl invite. Pass it in a file or on\n"
    "stdin to keep it out of the shell history and the process list. The\n"
    "command checks the token, the clock and the network in both directions\n"
    "before it adds the member. It then writes kvd.yaml and an administrator's\n"
    "context for kvctl. The default address is the one that reaches the\n"
    "cluster.\n\n"
    "On a former member, it keeps the settings and moves the old files to a\n"
    "replaced-until-* subdirectory. It refuses if that member still belongs to\n"
    "a cluster with a quorum, unless the token replaces it. It reports writes\n"
    "that only the old files have. A member of the token's cluster is kept,\n"
    "and the token stays unused.\n\n"
    "Containers:\n\n"
    "In a container of kvd supervise, run the command through docker exec or kubectl\n"
    "exec. It needs no token there, and takes the directory, name and address from\n"
    "the environment.\n\n";

static const char common_help[] =
    "The service:\n\n"
    "The command stops, enables and starts the packaged systemd unit, so it needs\n"
    "root. With --dir, it needs neither root nor the unit: stop a former member\n"
    "yourself, and start the new one with kvd --config-file DIR/kvd.yaml.\n\n"
    "Failures and limits:\n\n"
    "The command never deletes data or overwrites a kvd.yaml of yours. The exit code\n"
    "is 2 for an invalid command line, and 1 for other failures.\n\n"
    "If the command is interrupted, repeat it. A repetition also enables and starts\n"
    "a stopped service. In a cluster of several members, it does that only if a\n"
    "quorum answers. It fails on a removed member, and on a clone of a member's\n"
    "machine.\n\n"
    "Options:\n";

static bool is_init(const struct installation *in)
{
    return in->goal != GOAL_JOIN;
}

static bool is_in_container(const struct installation *in)
{
    return in->container != NULL ||
           (in->options.dir == NULL && !in->options.test && container_is_configured());
}

static size_t count_specs(const struct installation *in)
{
    return ARRAY_LEN(specs) - (is_init(in) ? 0 : N_INIT_SPECS);
}

static const char *find_recovery_fault(const struct installation *in)
{
    const struct setup_options *o = &in->options;
    bool recovers = o->from != NULL || o->from_survivor;

    if (o->test && drill_find_conflict(o) != NULL) {
        return drill_find_conflict(o);
    }
    if (o->from != NULL && (o->from_survivor || o->from[0] == '\0')) {
        return "specify either --from with a path, or --from-survivor";
    }
    if (o->from == NULL && (o->at || o->revision != 0 || o->pipe || o->allow_gap)) {
        return "--at, --rev, --pipe and --allow-gap need --from";
    }
    if (o->at != NULL && o->revision != 0) {
        return "specify either --at or --rev, not both";
    }
    if (o->revision < 0 || o->past < 0) {
        return "--rev and --past must not be negative";
    }
    if (is_init(in) && !recovers &&
        (o->ca_key != NULL || o->past != 0 || (o->force && !is_in_container(in)))) {
        return "--ca-key, --past and --force need --from or --from-survivor";
    }
    return NULL;
}

/* The options that a repeated recovery must repeat. */
static int describe_source(struct installation *in, struct err *err)
{
    const struct setup_options *o = &in->options;
    const char *const given[][2] = {
        {"from", o->from},
        {"at", o->at},
        {"rev", o->revision ? installation_printf(in, "%" PRId64, o->revision) : NULL},
        {"stop-before", o->stop_before},
        {"past", o->past ? installation_printf(in, "%" PRId64, o->past) : NULL},
        {"ca-key", o->ca_key}};
    int64_t at_ms;

    if (find_recovery_fault(in) != NULL) {
        return err_set(err, ERR_INVALID, "%s", find_recovery_fault(in));
    }
    if (o->at != NULL && moment_parse(o->at, moment_now_ms(), &at_ms, err) != 0) {
        return err_prefix(err, err->code, "--at");
    }
    if (restore_files_parse_stop(o->stop_before, o->from,
                                 o->at != NULL || o->revision != 0, &in->options.stop,
                                 err) != 0) {
        return err->code;
    }
    if (o->from != NULL || o->from_survivor) {
        in->goal = o->from != NULL ? GOAL_RESTORE : GOAL_SURVIVOR;
    }
    in->source = o->from_survivor ? " --from-survivor" : "";
    for (size_t i = 0; i < ARRAY_LEN(given); i++) {
        if (given[i][1] != NULL) {
            in->source = installation_printf(in, "%s --%s %s", in->source, given[i][0],
                                             installation_quote(in, given[i][1]));
        }
    }
    in->source = installation_printf(in, "%s%s", in->source, o->test ? " --test" : "");
    if (!utf8_valid(slice_str(in->source))) {
        return err_set(err, ERR_INVALID, "--from and --ca-key must be UTF-8 paths");
    }
    return 0;
}

static int check_options(struct installation *in, size_t n_args, struct err *err)
{
    const struct setup_options *o = &in->options;

    if (n_args != (is_init(in) ? 0 : 1) && (n_args != 0 || !is_in_container(in))) {
        return err_set(err, ERR_INVALID, "expected %s; see kvd %s --help",
                       is_init(in) ? "only options (a token is for kvd join)"
                                   : "one token, the path of its file, or - for stdin",
                       in->command);
    }
    if (o->name != NULL && !member_name_valid(o->name)) {
        return err_set(err, ERR_INVALID,
                       "--name must have 1 to %d letters, digits, dots, dashes or "
                       "underscores, and begin with a letter or digit",
                       MEMBER_NAME_MAX);
    }
    if (o->dir != NULL && o->dir[0] == '\0') {
        return err_set(err, ERR_INVALID, "--dir is empty");
    }
    if (o->timeout_ms <= 0) {
        return err_set(err, ERR_INVALID, "--timeout must be positive");
    }
    return describe_source(in, err) != 0 ? err->code : network_parse_options(in, err);
}

/* In the options, 0 stands for an absent value. */
static int check_numbers(struct installation *in, uint64_t given, struct err *err)
{
    struct setup_options *o = &in->options;

    for (size_t i = 0; i < ARRAY_LEN(specs); i++) {
        size_t at = specs[i].offset;

        if ((given >> i & 1) == 0) {
            continue;
        }
        if (at == AT(timeout_ms)) {
            o->patience_ms = o->timeout_ms;
        }
        if ((at == AT(client_port) && o->client_port == 0) ||
            (at == AT(peer_port) && o->peer_port == 0) ||
            (at == AT(revision) && o->revision == 0)) {
            return err_set(err, ERR_INVALID, "--%s must not be 0", specs[i].name);
        }
    }
    return o->lifetime != NULL ? lifetime_option_parse(o->lifetime, &o->lifetime_ms, err)
                               : 0;
}

/* Other programs take a token as an option. */
static void explain_token_option(const char **words, size_t n, struct err *err)
{
    for (size_t i = 0; i < n; i++) {
        if (strncmp(words[i], "--token", strlen("--token")) == 0) {
            err_set(err, ERR_INVALID,
                    "unknown option %.*s; pass the token or its file as the argument of "
                    "kvd join",
                    (int)strcspn(words[i], "="), words[i]);
        }
    }
}

static int read_token(const char *argument, const char **words, size_t n,
                      struct token *token, struct err *err)
{
    if (token_read(argument, token, err) != 0) {
        return err->code;
    }
    if (strcmp(argument, "-") != 0) {
        secret_hide(argument, words, n);
    }
    if (!token->for_member) {
        return err_set(err, ERR_INVALID,
                       "this is a user's token; use it with kvctl login, or get a "
                       "member's token from kvctl invite without --user");
    }
    return 0;
}

/* A recovery parses the key several times. */
static int read_ca_key(struct installation *in, struct err *err)
{
    struct setup_options *o = &in->options;
    int rc;

    if (o->ca_key == NULL || strcmp(o->ca_key, "-") != 0) {
        return 0;
    }
    rc = input_read(STDIN_FILENO, "standard input", 64 * KIB, &in->arena,
                    &o->ca_key_input, err);
    return rc == 0 && o->ca_key_input.len == 0
               ? err_set(
                     err, ERR_INVALID,
                     "--ca-key -: standard input is empty; redirect it from the saved "
                     "ca.key, and pass -i to docker exec or kubectl exec")
               : rc;
}

/* argument is NULL in a container, whose cluster then provides the token. */
static int join(struct installation *in, const char *argument, const char **words,
                size_t n, struct err *err)
{
    struct token token = {0};
    bool is_done = false;
    int rc = argument != NULL ? read_token(argument, words, n, &token, err)
                              : container_setup_invite(in, &token, &is_done, err);

    if (rc == 0 && !is_done) {
        rc = steps_run(in, &token, err);
    }
    explicit_bzero(&token, sizeof(token));
    return rc;
}

static int run(struct installation *in, struct container *container, const char **words,
               size_t n, struct err *err)
{
    uint64_t given = 0;
    const struct option_group group = {
        .specs = specs, .n = count_specs(in), .values = &in->options, .given = &given};
    const char **args;
    size_t n_args;
    int rc;

    token_merge_words(words, &n, &in->arena);
    if (option_parse(&group, 1, words, n, &in->arena, &args, &n_args, err) != 0) {
        explain_token_option(words, n, err);
        return EXIT_USAGE;
    }
    if (in->options.help) {
        fill_text(stdout, is_init(in) ? init_help : join_help);
        fill_text(stdout, common_help);
        help_options(stdout, specs, count_specs(in));
        return EXIT_SUCCESS;
    }
    if (check_numbers(in, given, err) != 0 || check_options(in, n_args, err) != 0) {
        return EXIT_USAGE;
    }
    rc = read_ca_key(in, err);
    if (rc == 0 && is_in_container(in)) {
        rc = container_setup_open(in, container, err);
    }
    if (rc != 0) {
        return rc == ERR_INVALID ? EXIT_USAGE : EXIT_FAILURE;
    }
    if (!is_init(in)) {
        rc = join(in, n_args > 0 ? args[0] : NULL, words, n, err);
    } else {
        rc = in->options.test ? drill_run(in, err) : steps_run(in, NULL, err);
    }
    return rc != 0 ? EXIT_FAILURE : EXIT_SUCCESS;
}

static void print_failure(const struct installation *in, struct err *err)
{
    secret_redact(err->text);
    if (in->is_unattended) {
        log_warn("container-join-failed", "cannot join the cluster; retrying",
                 LOG_TEXT("error", err->text));
    } else {
        fprintf(stderr, "kvd %s: %s%s%s\n", in->command, err->text,
                in->remedy != NULL ? ". " : "", in->remedy != NULL ? in->remedy : "");
    }
}

int setup_main(const char **words, size_t n)
{
    bool is_auto_init = strcmp(words[1], SUPERVISE_INIT) == 0;
    enum setup_goal goal =
        is_auto_init || strcmp(words[1], "init") == 0 ? GOAL_CREATE : GOAL_JOIN;
    struct installation in = {.server = words[0],
                              .goal = goal,
                              .command = record_command(goal),
                              .is_unattended = strcmp(words[1], SUPERVISE_JOIN) == 0,
                              .is_auto_init = is_auto_init,
                              .options.timeout_ms = TIMEOUT_MS,
                              .lock = -1,
                              .data_lock = -1};
    struct err err = {0};
    struct container container;
    int code;

    if (strcmp(words[1], "supervise") == 0) {
        return supervise_main(words, n);
    }
    umask(022); /* the member's user must be able to read kvd.yaml */
    signal(SIGCHLD, SIG_DFL);
    trust_owner_keep();
    arena_init(&in.arena, 256 * MIB);
    code = run(&in, &container, words + 2, n - 2, &err);
    replacement_close(&in);
    if (code != EXIT_SUCCESS) {
        print_failure(&in, &err);
    }
    if (in.container != NULL) {
        container_beacon_stop(&container);
        container_close(&container);
    }
    installation_close(&in);
    return code;
}
