/* Error codes that only kvctl has. They travel like those of base/err.h and libkvd, so
 * their range is far from both. exit_code_of maps them; libkvd never returns them.
 *
 * ERR_EXISTS is only for a name or a place that is already taken. */
#ifndef KVD_CLI_ERRORS_H
#define KVD_CLI_ERRORS_H

#define ERR_CLI_FIRST (-1000) /* these codes are this one and below */

enum cli_err_code {
    ERR_CONFLICT = -1000, /* another client wrote first; a new attempt may succeed */
    ERR_UNMET = -1001,    /* a condition of the command does not hold, as with --if-rev */
    ERR_UNSAFE = -1002,   /* kvctl refuses, because the action would do harm */
    ERR_DAMAGED = -1003,  /* files of a release are missing or were modified */
    ERR_LOCK_LOST = -1004,
    ERR_WRONG_SERVER = -1005, /* a URL leads to another member or cluster */
};

#endif
