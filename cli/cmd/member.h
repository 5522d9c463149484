/* What the commands of kvctl member share. */
#ifndef KVD_CLI_CMD_MEMBER_H
#define KVD_CLI_CMD_MEMBER_H

#include "cli/session.h"

/* linearizable: as a majority knows them, and not only the server that answers. */
int member_list(struct session *session, bool linearizable,
                Etcdserverpb__MemberListResponse **out, struct err *err);

/* After a change, those that are left, in the formats for programs; false: it is one for
 * people. */
bool member_print_left(struct session *session, Etcdserverpb__ResponseHeader *header,
                       Etcdserverpb__Member **members, size_t n);

/* The member of that name or hexadecimal id. ERR_NOT_FOUND names those that there are. */
int member_find(const Etcdserverpb__MemberListResponse *list, const char *text,
                const Etcdserverpb__Member **out, struct err *err);

/* MemberRemove. If the outcome is unknown, err explains how to find it out. */
int member_remove(struct session *session, uint64_t id,
                  Etcdserverpb__MemberRemoveResponse **res, struct err *err);

/* For a name or ID that is not listed: its removal may still be pending. Returns 0 once
 * the pending removal of that ID is committed. ERR_NOT_FOUND, with err untouched, means
 * that no removal is pending any more. */
int member_resume_removal(struct session *session, const char *text, uint64_t *id,
                          Etcdserverpb__MemberRemoveResponse **res, struct err *err);

/* "m4", or its id while it has no name. */
const char *member_label(struct session *session, const Etcdserverpb__Member *member);

/* URLs between commas, as a request has them; *n: their number. */
char **member_urls(struct session *session, const char *text, size_t *n);

/* The command line that starts kvd on the new member's machine. */
void member_print_start(struct session *session, const char *name, const char *peer_urls,
                        Etcdserverpb__Member *const *members, size_t n, uint64_t id);

#endif
