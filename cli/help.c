/* Help on stdout when it was asked for. Options are printed from the tables that parse
 * them, so that the two cannot differ. */
#include "cli/help.h"

#include <string.h>

#include "base/mem.h"
#include "cli/command_find.h"
#include "cli/print/fill.h"

#define OPTION_COLUMN  28
#define COMMAND_COLUMN 24

static const char heading[] =
    "kvctl is the command-line client for kvd and other etcd v3 API servers.\n\n"
    "Usage: kvctl [OPTIONS] COMMAND [ARGUMENTS]\n";

static const struct {
    const char *name;
    const char *summary;
    const char *text;
} topics[] = {
    {"formats", "output formats of -w",
     "Output formats (-w, --write-out):\n"
     "  simple       keys and values on separate lines, as in etcdctl (default)\n"
     "  table        aligned columns\n"
     "  json         one JSON object. UTF-8 keys and values are strings in \"key\" and\n"
     "               \"value\"; binary ones are base64 in \"key_base64\" and\n"
     "               \"value_base64\". Lease, member and cluster IDs appear as numbers\n"
     "               and as hexadecimal strings (lease_hex, member_hex, ...), the\n"
     "               form that commands accept.\n"
     "  json-base64  etcdctl's JSON format: \"key\" and \"value\" are always base64\n"
     "  fields       one line per field, as in etcdctl\n"
     "  raw          the bytes of one value (get) or of each event's value (watch),\n"
     "               without a trailing newline\n"},
    {"exit-codes", "exit codes and their meanings",
     "Exit codes:\n"
     "    0  success; for get and del, also when no key matched\n"
     "    1  the server rejected the request, or a system error occurred\n"
     "    2  no endpoint was reachable or responded in time; nothing was changed\n"
     "    3  invalid input on stdin, in a file or in a directory\n"
     "    4  not found (--must-exist), a condition such as --if-rev failed, or a\n"
     "       comparison found differences\n"
     "    5  a write was sent but its outcome is unknown; it may have been applied\n"
     "    6  watch, undo, recover: the required revision has been compacted\n"
     "    7  --fence: the lock is no longer held with this token; nothing was written\n"
     "       after it was lost. unlock: the lock is not held with this token\n"
     "    8  release status, --wait, first start of reload: a host did not apply a\n"
     "       configuration release\n"
     "  121  lock, elect: not acquired within --wait, or immediately with --try\n"
     "  122  lock, elect: lock or leadership lost before the command or wait finished\n"
     "  128  invalid command line\n\n"
     "When lock, elect, env or reload runs a command, kvctl exits with that\n"
     "command's exit code: 128 plus the signal number if it was killed, 126 if\n"
     "it is not executable, and 127 if it was not found. kvctl prints its own\n"
     "errors on stderr with the prefix \"Error:\".\n"},
    {"tls", "TLS and client certificates",
     "kvctl uses TLS for https:// endpoints and plain text for http://\n"
     "endpoints. An endpoint without a scheme uses TLS if --cacert, --cert,\n"
     "--key or --insecure-transport=false is given.\n\n"
     "The server certificate must be valid for the endpoint's host and be\n"
     "issued by a CA in --cacert (default: the system CAs). For mutual TLS,\n"
     "pass a client certificate with --cert and --key.\n"
     "--insecure-skip-tls-verify disables verification, which lets an attacker\n"
     "impersonate the server.\n\n"
     "For a cluster from kvd init, kvctl login sets these options in a context\n"
     "and renews the certificate. Otherwise:\n\n"
     "  kvctl cert init certs      # create a CA and certificates for a cluster\n"
     "  kvctl --endpoints https://127.0.0.1:2379 --cacert certs/ca.crt \\\n"
     "      --cert certs/root.crt --key certs/root.key get --prefix /app/\n\n"
     "The equivalent environment variables are KVCTL_CACERT, KVCTL_CERT and\n"
     "KVCTL_KEY, or the same names with the prefix ETCDCTL_.\n"},
    {"contexts", "named clusters and the order of precedence",
     "A context stores the endpoints, TLS options and user of a cluster under\n"
     "a name; see kvctl login and kvctl context set. For each setting, the\n"
     "first of these sources that has it takes precedence:\n\n"
     "  1. an option on the command line\n"
     "  2. the context that --context names\n"
     "  3. an environment variable such as KVCTL_ENDPOINTS\n"
     "  4. the context that KVCTL_CONTEXT names\n\n"
     "If none of them gives the endpoints, kvctl uses the cluster of the\n"
     "enclosing kvctl or, without one, the current context. Otherwise both are\n"
     "ignored, so their credentials are never sent to another cluster. kvctl\n"
     "warns if a variable overrides a context, and if the credentials of a\n"
     "named context are used for endpoints that it does not list.\n\n"
     "A command that lock, elect, env, watch or reload runs inherits the endpoints,\n"
     "TLS options and user in KVCTL_INHERITED_* variables, unless it names\n"
     "another context or other endpoints. A password from the command line or\n"
     "the terminal is not passed on.\n\n"
     "If the enclosing kvctl overrode a variable such as KVCTL_ENDPOINTS, and\n"
     "that variable may lead to another cluster, a nested command is ambiguous\n"
     "and exits with code 128. Set KVCTL_NESTED_CLUSTER to enclosing or\n"
     "exported to choose for a whole script. Another member of the same cluster,\n"
     "or a write with the enclosing lock's fence, is not ambiguous.\n\n"
     "A name with a slash, such as /etc/app/kvd, is a directory from kvctl login\n"
     "--dir. It needs no contexts file, and is renewed unless it is read-only.\n\n"
     "Contexts are stored in $KVCTL_CONTEXTS_FILE or, by default, in\n"
     "kvctl/contexts.json under $XDG_CONFIG_HOME or ~/.config. Without these\n"
     "variables and HOME, as in a system unit, kvctl uses the file in the\n"
     "account's home directory, but not its current context: name one with\n"
     "--context or KVCTL_CONTEXT.\n"},
    {"times", "formats of times and durations",
     "--at and --to-time accept every time that kvctl prints, and these forms:\n\n"
     "  2h, 2d3h, \"5 min ago\", now      an age; a day has 24 hours\n"
     "  15:30                           the most recent occurrence\n"
     "  2026-12-18                      the start of that day\n"
     "  \"2026-12-18 15:30\", 2026-12-18T15:30:07.250+01:00\n"
     "  20261218T143007Z                also a generated release ID\n"
     "  @1797604207                     Unix time in seconds or milliseconds\n\n"
     "The forms of other programs are frozen: they keep working, but no more\n"
     "are added.\n\n"
     "  3pm, \"Friday 15:30\"             the most recent occurrence\n"
     "  \"Dec 18 15:30:07\"               the most recent one, as in journalctl\n"
     "  \"15:30 today\", \"Yesterday at 3:30 PM\"\n"
     "  \"Fri Dec 18 15:30:07 UTC 2026\"  English output of date and git\n"
     "  \"18/Dec/2026:15:30:07 +0100\"    a web server's log\n"
     "  \"Dec 18, 2026, 3:30 PM GMT+1\"   one hour east of UTC, as in browsers\n\n"
     "A time is local unless it includes Z, UTC or an offset. Ambiguous input\n"
     "is an error: a date such as 01/02/2026, a two-digit year, the\n"
     "abbreviation of another time zone, a local time that daylight saving\n"
     "time skips or repeats, or a date without a year in the next 24 hours.\n\n"
     "For a time in whole seconds, --at includes the changes made during that\n"
     "second. A restore stops before them: --to-time, and --at of kvd init.\n\n"
     "Durations, as for --ttl or --wait, are written like ages: 500ms, 1m30s,\n"
     "1.5h, 7d, \"2 weeks\". A number without a unit is seconds. The maximum is\n"
     "3650d, unless the option has a lower one.\n"},
    {"environment", "environment variables",
     "Every global option can be set with an environment variable. For\n"
     "example, --write-out is read from KVCTL_WRITE_OUT or, if that is unset\n"
     "or empty, from ETCDCTL_WRITE_OUT. The command line takes precedence.\n\n"
     "Other variables:\n\n"
     "  KVCTL_CONTEXTS_FILE    path of the file that stores the contexts\n"
     "  KVCTL_FROM_PASSWORD    password at the source of --from or --from-context\n"
     "  KVCTL_INHERITED_*      set by an enclosing kvctl; see kvctl help contexts\n"
     "  KVCTL_NESTED_CLUSTER   enclosing or exported; see kvctl help contexts\n"
     "  KVCTL_WATCH_KEY        watch: KEY, if no argument is given; also ETCDCTL_...\n"
     "  KVCTL_WATCH_RANGE_END  watch: RANGE_END, with KVCTL_WATCH_KEY\n"
     "  NO_COLOR               disables colored messages on a terminal\n\n"
     "The help for lock, elect, watch and reload lists the variables that\n"
     "kvctl sets for the commands it runs.\n"},
};

void help_options(FILE *out, const struct option_spec *specs, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char left[64];
        int len = snprintf(left, sizeof(left), "%c%c%s--%s%s%s",
                           specs[i].letter != 0 ? '-' : ' ',
                           specs[i].letter != 0 ? specs[i].letter : ' ',
                           specs[i].letter != 0 ? ", " : "  ", specs[i].name,
                           specs[i].argument != NULL ? " " : "",
                           specs[i].argument != NULL ? specs[i].argument : "");

        if (len < OPTION_COLUMN) {
            fprintf(out, "  %-*s", OPTION_COLUMN, left);
        } else {
            fprintf(out, "  %s\n%*s", left, OPTION_COLUMN + 2, "");
        }
        fill_cell(out, OPTION_COLUMN + 2, specs[i].help);
    }
}

static void print_command(FILE *out, const struct command *command)
{
    fprintf(out, "  %-*s", COMMAND_COLUMN, command->name);
    fill_cell(out, COMMAND_COLUMN + 2, command->summary);
}

/* The title above a command in the help of its group; NULL: it needs none. */
static const char *title_in_group(const struct command *command, bool is_first)
{
    if (command == &command_cert_list) {
        return "Managed clusters, as from kvd init";
    }
    if (command == &command_cert_adopt) {
        return "Manual setup";
    }
    if (command == &command_cert_renew) {
        return "Both setups";
    }
    return is_first ? "Commands" : NULL;
}

bool help_group(FILE *out, const char *word)
{
    size_t len = strlen(word);
    bool found = false;

    for (size_t i = 0; commands[i] != NULL; i++) {
        if (strncmp(commands[i]->name, word, len) == 0 && commands[i]->name[len] == ' ') {
            const char *title = title_in_group(commands[i], !found);

            if (!found) {
                fprintf(out, "Usage: kvctl %s COMMAND [ARGUMENTS]\n", word);
            }
            if (title != NULL) {
                fprintf(out, "\n%s:\n", title);
            }
            print_command(out, commands[i]);
            found = true;
        }
    }
    if (found) {
        fprintf(out, "\nMore help: kvctl %s COMMAND --help\n", word);
    }
    return found;
}

/* Behind a command whose name is also the first word of others. */
static void print_relatives(FILE *out, const char *name)
{
    char words[64];

    if (*command_second_words(name, strlen(name), words, sizeof(words)) != '\0') {
        fprintf(out, "\nSee also: kvctl %s COMMAND, with %s\n", name, words);
    }
}

/* The title above a command; NULL: it belongs to those before it. */
static const char *title_above(const struct command *command)
{
    static const struct {
        const struct command *first;
        const char *title;
    } parts[] = {
        {&command_get, "Keys"},
        {&command_lease_grant, "Leases, locks and elections"},
        {&command_why, "Troubleshooting"},
        {&command_compaction, "Cluster maintenance and membership"},
        {&command_snapshot_save, "Backups and upgrades"},
        {&command_auth_enable, "Authentication, users and roles"},
        {&command_import, "Configuration files and releases"},
        {&command_mirror, "Migration and standby clusters"},
        {&command_context_set, "Contexts"},
        {&command_invite, "Certificates and setup"},
    };

    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        if (parts[i].first == command) {
            return parts[i].title;
        }
    }
    return NULL;
}

static void print_global_options(FILE *out)
{
    fputs("Global options:\n", out);
    help_options(out, settings_specs, settings_n_specs);
}

/* The man pages and the reference are generated from this text. */
static void print_all(FILE *out)
{
    fputs(heading, out);
    for (size_t i = 0; commands[i] != NULL; i++) {
        const char *title = title_above(commands[i]);

        if (title != NULL) {
            fprintf(out, "\n%s:\n", title);
        }
        print_command(out, commands[i]);
    }
    fputc('\n', out);
    print_global_options(out);
    fputs("\nMore help: kvctl help COMMAND, or\n", out);
    for (size_t i = 0; i < ARRAY_LEN(topics); i++) {
        fprintf(out, "  kvctl help %-12s %s\n", topics[i].name, topics[i].summary);
    }
}

void help_overview(FILE *out)
{
    static const struct {
        const char *title; /* NULL: the command belongs to the previous title */
        const struct command *command;
    } common[] = {
        {"Keys", &command_get},
        {NULL, &command_put},
        {NULL, &command_del},
        {NULL, &command_ls},
        {NULL, &command_watch},
        {NULL, &command_log},
        {NULL, &command_recover},
        {"Locks and configuration files", &command_lock},
        {NULL, &command_elect},
        {NULL, &command_import},
        {NULL, &command_reload},
        {NULL, &command_release_switch},
        {"Cluster", &command_status},
        {NULL, &command_doctor},
        {NULL, &command_console},
        {NULL, &command_member_list},
        {NULL, &command_snapshot_save},
        {NULL, &command_upgrade_status},
        {"Access", &command_invite},
        {NULL, &command_login},
        {NULL, &command_context_use},
    };

    fputs(heading, out);
    fputs("\nTo create a cluster, run kvd init. To use it from another machine, run\n"
          "kvctl invite --user NAME on a member, then kvctl login TOKEN on that "
          "machine.\n",
          out);
    for (size_t i = 0; i < ARRAY_LEN(common); i++) {
        if (common[i].title != NULL) {
            fprintf(out, "\n%s:\n", common[i].title);
        }
        print_command(out, common[i].command);
    }
    fputs("\nMore help:\n"
          "  kvctl help all          all commands and help topics\n"
          "  kvctl help COMMAND      the options and examples of a command\n"
          "  kvctl help options      global options, such as --endpoints and -w\n"
          "  kvctl help exit-codes   exit codes and their meanings\n",
          out);
}

void help_command(FILE *out, const struct command *command)
{
    int len = fprintf(out, "kvctl %s: ", command->name);

    fill_cell(out, (size_t)len, command->summary);
    len = fprintf(out, "\nUsage: kvctl %s ", command->name);
    fill_cell(out, (size_t)len - 1, mem_printf("[OPTIONS] %s", command->args));
    fputc('\n', out);
    fill_text(out, command->details);
    if (command->n_specs > 0) {
        fputs("\nOptions:\n", out);
        help_options(out, command->specs, command->n_specs);
    }
    print_relatives(out, command->name);
    fputs("\nGlobal options, such as --endpoints and -w: kvctl help options\n", out);
}

bool help_topic(FILE *out, const char *topic)
{
    if (strcmp(topic, "all") == 0) {
        print_all(out);
        return true;
    }
    if (strcmp(topic, "options") == 0) {
        print_global_options(out);
        return true;
    }
    for (size_t i = 0; i < ARRAY_LEN(topics); i++) {
        if (strcmp(topics[i].name, topic) == 0) {
            fill_text(out, topics[i].text);
            return true;
        }
    }
    return false;
}
