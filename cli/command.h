/* A command of kvctl as a row: what it is called, what it takes, how it is explained and
 * the function that does it. cmd_*.c define the rows, main.c lists them. */
#ifndef KVD_CLI_COMMAND_H
#define KVD_CLI_COMMAND_H

#include "cli/exit.h"
#include "cli/session.h"

/* Does the command; options are the command's own struct. On failure err is the sentence
 * for the user. */
typedef enum exit_code (*command_run_cb)(struct session *session, const void *options,
                                         const char **args, size_t n_args,
                                         struct err *err);

/* What -w means to a command. In the environment it never hurts; on the command line it
 * is refused where it would be ignored. What is one sentence is its own table. */
enum command_output {
    OUTPUT_FORMATS,  /* all of them */
    OUTPUT_NO_TABLE, /* sentences, or json */
    OUTPUT_TEXT,     /* text for people alone */
};

struct command {
    const char *name;    /* "get", "endpoint status" */
    const char *args;    /* "KEY [RANGE_END]" */
    const char *summary; /* one line without a full stop */
    const char *details; /* help text after the usage line */
    enum command_output output;
    const struct option_spec *specs;
    size_t n_specs;
    const void *defaults; /* initial values of the options; NULL: none */
    size_t options_size;
    size_t args_min, args_max;
    bool takes_child; /* what follows -- is a command line: session->child */
    bool offline;     /* asks no cluster, or not by itself: no password is needed */
    command_run_cb run;
};

extern const struct command command_get;
extern const struct command command_put;
extern const struct command command_del;
extern const struct command command_cp;
extern const struct command command_mv;
extern const struct command command_ls;
extern const struct command command_grep;
extern const struct command command_edit;
extern const struct command command_load;
extern const struct command command_dump;
extern const struct command command_diff;
extern const struct command command_txn;
extern const struct command command_watch;
extern const struct command command_log;
extern const struct command command_blame;
extern const struct command command_undo;
extern const struct command command_recover;
extern const struct command command_lease_grant;
extern const struct command command_lease_revoke;
extern const struct command command_lease_timetolive;
extern const struct command command_lease_list;
extern const struct command command_lease_keep_alive;
extern const struct command command_lease_ownership;
extern const struct command command_lock;
extern const struct command command_lock_list;
extern const struct command command_lock_show;
extern const struct command command_lock_release;
extern const struct command command_unlock;
extern const struct command command_elect;
extern const struct command command_why;
extern const struct command command_status;
extern const struct command command_doctor;
extern const struct command command_top;
extern const struct command command_console;
extern const struct command command_du;
extern const struct command command_compaction;
extern const struct command command_revision_advance;
extern const struct command command_endpoint_status;
extern const struct command command_endpoint_health;
extern const struct command command_endpoint_hashkv;
extern const struct command command_defrag;
extern const struct command command_alarm_list;
extern const struct command command_alarm_activate;
extern const struct command command_alarm_disarm;
extern const struct command command_reopen;
extern const struct command command_quota_set;
extern const struct command command_quota_list;
extern const struct command command_quota_delete;
extern const struct command command_member_list;
extern const struct command command_member_add;
extern const struct command command_member_remove;
extern const struct command command_member_replace;
extern const struct command command_member_update;
extern const struct command command_member_promote;
extern const struct command command_member_each;
extern const struct command command_member_survivors;
extern const struct command command_move_leader;
extern const struct command command_snapshot_save;
extern const struct command command_snapshot_status;
extern const struct command command_snapshot_restore;
extern const struct command command_snapshot_list;
extern const struct command command_upgrade_status;
extern const struct command command_upgrade_finish;
extern const struct command command_auth_enable;
extern const struct command command_auth_disable;
extern const struct command command_auth_status;
extern const struct command command_auth_check;
extern const struct command command_user_add;
extern const struct command command_user_delete;
extern const struct command command_user_get;
extern const struct command command_user_list;
extern const struct command command_user_passwd;
extern const struct command command_user_grant_role;
extern const struct command command_user_revoke_role;
extern const struct command command_role_add;
extern const struct command command_role_delete;
extern const struct command command_role_get;
extern const struct command command_role_list;
extern const struct command command_role_grant_permission;
extern const struct command command_role_revoke_permission;
extern const struct command command_import;
extern const struct command command_export;
extern const struct command command_env;
extern const struct command command_reload;
extern const struct command command_release_list;
extern const struct command command_release_show;
extern const struct command command_release_diff;
extern const struct command command_release_log;
extern const struct command command_release_status;
extern const struct command command_release_edit;
extern const struct command command_release_promote;
extern const struct command command_release_switch;
extern const struct command command_release_rollback;
extern const struct command command_release_delete;
extern const struct command command_mirror;
extern const struct command command_mirror_status;
extern const struct command command_mirror_cutover;
extern const struct command command_mirror_users;
extern const struct command command_context_set;
extern const struct command command_context_use;
extern const struct command command_context_list;
extern const struct command command_context_show;
extern const struct command command_context_delete;
extern const struct command command_invite;
extern const struct command command_login;
extern const struct command command_cert_list;
extern const struct command command_cert_revoke;
extern const struct command command_cert_rotate_ca;
extern const struct command command_cert_adopt;
extern const struct command command_cert_init;
extern const struct command command_cert_member;
extern const struct command command_cert_client;
extern const struct command command_cert_renew;
extern const struct command command_completion;
extern const struct command command_version;

/* All commands, in the order of help. NULL-terminated. */
extern const struct command *const commands[];

/* Says why and returns the code. */
enum exit_code command_fail(struct err *err, enum exit_code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Cuts the words at the first "--" and gives what follows, NULL-terminated; NULL: there
 * is none. ERR_INVALID: nothing follows. */
int command_take_child(const char **words, size_t *n, struct arena *arena,
                       const char *const **child, struct err *err);

/* Parses a command's words, those of the command's name left out: *options is filled from
 * its defaults and the words. global may be NULL. ERR_INVALID. */
int command_parse(const struct command *command, const struct option_group *global,
                  const char **words, size_t n_words, struct arena *arena, void **options,
                  const char ***args, size_t *n_args, struct err *err);

/* ERR_INVALID when this command cannot print in that format. */
int command_check_output(const struct command *command, enum print_format format,
                         struct err *err);

/* The word of the usage line for an argument, without brackets: "KEY". False: there is
 * none. */
bool command_arg_usage(const struct command *command, size_t index, char *out,
                       size_t size);

/* ERR_INVALID when one is empty that names something: a variable was not set. Keys, which
 * the server judges, and values may be empty. */
int command_check_empty(const struct command *command, const char *const *args,
                        size_t n_args, struct err *err);

/* ERR_INVALID when there are too few or too many arguments. */
int command_check_args(const struct command *command, size_t n_args, struct err *err);

#endif
