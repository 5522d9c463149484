/* Helpers shared by the kvctl member commands. */
#ifndef KVD_CLI_ADMIN_MEMBER_H
#define KVD_CLI_ADMIN_MEMBER_H

#include "cli/session.h"

/* Lists the members. A linearizable request needs a quorum; otherwise the responding
 * server returns its local view. */
int member_list(struct session *session, bool linearizable,
                Etcdserverpb__MemberListResponse **out, struct err *err);

/* Prints the member list after a change in a machine-readable format. Returns false, and
 * prints nothing, for the simple and table formats. */
bool member_print_list(struct session *session, Etcdserverpb__ResponseHeader *header,
                       Etcdserverpb__Member **members, size_t n);

/* Finds a member by name or hexadecimal ID. The ERR_NOT_FOUND message lists all
 * members. */
int member_find(const Etcdserverpb__MemberListResponse *list, const char *text,
                const Etcdserverpb__Member **out, struct err *err);

/* Calls MemberRemove. If the outcome is unknown, err explains how to determine it. */
int member_remove(struct session *session, uint64_t id,
                  Etcdserverpb__MemberRemoveResponse **res, struct err *err);

/* For a name or ID that is not listed: its removal may still be pending. Returns 0 once
 * the pending removal of that ID is committed. ERR_NOT_FOUND, with err untouched, means
 * that no removal is pending any more. */
int member_resume_removal(struct session *session, const char *text, uint64_t *id,
                          Etcdserverpb__MemberRemoveResponse **res, struct err *err);

size_t member_count_voters(const Etcdserverpb__MemberListResponse *list);

/* Returns the member's name, or its ID if it has no name yet. */
const char *member_label(struct session *session, const Etcdserverpb__Member *member);

/* Splits a comma-separated URL list for a request and sets *n to the count. */
char **member_urls(struct session *session, const char *text, size_t *n);

/* Prints the new member's settings, as a command line and as YAML. */
void member_print_start(struct session *session, const char *name, const char *peer_urls,
                        Etcdserverpb__Member *const *members, size_t n, uint64_t id);

#endif
