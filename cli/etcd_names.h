/* What differs when kvctl is started under the name etcdctl or etcdutl. The commands are
 * kvctl's; these functions adapt their arguments and exit codes, and
 * cli/print/print_etcd.h their output. */
#ifndef KVD_CLI_ETCD_NAMES_H
#define KVD_CLI_ETCD_NAMES_H

#include "cli/command.h"

/* "etcdctl" or "etcdutl" if that is the file name of the program; otherwise NULL. */
const char *etcd_names_find(const char *program);

/* Sets etcdctl's defaults, removes the options that have no effect in kvctl from
 * words[0..*n), and expands an abbreviated command. Returns ERR_INVALID if ETCDCTL_API
 * asks for another API than v3, or if kvctl lacks the command. */
int etcd_names_begin(struct session *session, const char **words, size_t *n,
                     struct err *err);

/* Call after parsing the command's words, and before session_configure. Fails if the
 * command lacks the output format. */
enum exit_code etcd_names_adapt(struct session *session, const struct command *command,
                                struct err *err);

/* Runs the command in place of command->run, and returns etcdctl's exit code. */
enum exit_code etcd_names_run(const char *name, struct session *session,
                              const struct command *command, void *options,
                              const char **args, size_t n_args, struct err *err);

#endif
