/* Finds the system's CAs for a copy of OpenSSL that was built on another distribution, as
 * in the binary archives. Debian's looks only below /usr/lib/ssl. */
#ifndef KVD_BASE_SYSTEM_CAS_H
#define KVD_BASE_SYSTEM_CAS_H

/* Returns the file to load instead of OpenSSL's default file and directory. Returns NULL
 * if one of those exists, if the environment names one, or if the system has no CAs. */
const char *system_cas_find(const char *default_file, const char *default_dir);

#endif
