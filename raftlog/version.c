#include "raftlog/version.h"

#include <raft.h>

_Static_assert(RAFT_VERSION_NUMBER == 2201,
               "kvd needs libraft from the tag v0.22.1 of github.com/cowsql/raft");

/* libraft's default branch has the same version number, but copies the entries that
 * core.c recognizes by their address. Its header, unlike the tag's, declares this name as
 * a type, so the compiler fails here and shows the line. */
extern int old_fields_RAFT__RESERVED; /* kvd needs libraft from the tag v0.22.1 */

#define TEXT_OF(number) #number
#define VERSION_TEXT(major, minor, release)                                              \
    TEXT_OF(major) "." TEXT_OF(minor) "." TEXT_OF(release)

const char *raftlog_libraft_version(void)
{
    return VERSION_TEXT(RAFT_VERSION_MAJOR, RAFT_VERSION_MINOR, RAFT_VERSION_RELEASE);
}
