/* The output of the names etcdctl and etcdutl, where it differs from kvctl's: tables with
 * borders, URL lists without spaces, and unhealthy endpoints on stderr. The columns are
 * those of etcdctl 3.4 and 3.5.
 *
 * The functions that return bool print nothing and return false unless the program runs
 * under one of those names and the format is one that differs. */
#ifndef KVD_CLI_PRINT_PRINT_ETCD_H
#define KVD_CLI_PRINT_PRINT_ETCD_H

#include "cli/print/print.h"

bool print_etcd_members(struct printer *p, const Etcdserverpb__MemberListResponse *res);
bool print_etcd_statuses(struct printer *p, const struct endpoint_status *list, size_t n);
bool print_etcd_healths(struct printer *p, const struct endpoint_health *list, size_t n);
bool print_etcd_hashes(struct printer *p, const struct endpoint_hash *list, size_t n);
bool print_etcd_backup(struct printer *p, const struct backup_status *backup);

/* As text, includes the ETCD_* variables that start the new member. */
bool print_etcd_member_add(struct printer *p, const char *name, const char *peer_urls,
                           const Etcdserverpb__MemberAddResponse *res);

#endif
