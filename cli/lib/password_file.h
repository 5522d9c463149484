/* Reads a password file, which contains one line of text. The file is read again for each
 * login, so a password can be rotated without restarting programs. */
#ifndef KVD_LIB_PASSWORD_FILE_H
#define KVD_LIB_PASSWORD_FILE_H

#include "base/err.h"

#define PASSWORD_FILE_MAX 1024

/* Strips the line ending and any blank lines after it. Returns ERR_INVALID if no password
 * can be read. */
int password_file_read(const char *path, char out[PASSWORD_FILE_MAX], struct err *err);

/* Returns what may explain why the server rejected the password, or NULL. */
const char *password_file_doubt(const char *password);

#endif
