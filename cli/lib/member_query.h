/* Sends MemberList over a link: periodically, to discover added members, and before a
 * discovered server is used. Its address may have been reassigned, or may lead to another
 * cluster from this network. */
#ifndef KVD_LIB_MEMBER_QUERY_H
#define KVD_LIB_MEMBER_QUERY_H

#include "base/buf.h"
#include "base/err.h"
#include "cli/lib/connection.h"
#include "cli/lib/servers.h"

enum member_query_state { QUERY_NONE, QUERY_RUNNING, QUERY_DONE, QUERY_FAILED };

/* Must be zero-initialized. Used only on the I/O thread. */
struct member_query {
    enum member_query_state state;
    struct err err;          /* set for QUERY_FAILED */
    struct servers *servers; /* private from here on */
    struct link *link;
    struct stream stream;
    struct buf reply;
};

/* The link must be up. The outcome appears in state later, after servers is updated. */
void member_query_start(struct member_query *query, struct link *link,
                        struct servers *servers, int64_t timeout_ms);
void member_query_close(struct member_query *query);

#endif
