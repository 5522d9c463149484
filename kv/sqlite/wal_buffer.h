/* A SQLite VFS that writes the frames of a transaction to the WAL in few system calls.
 * SQLite itself makes two for each page, which is most of the cost of a large value. */
#ifndef KVD_KV_SQLITE_WAL_BUFFER_H
#define KVD_KV_SQLITE_WAL_BUFFER_H

/* The name of the VFS, which is "unix-excl" in every other respect. Any thread.
 * Only one open connection of a database may write, because frames of a transaction that
 * was rolled back reach the file later. It must roll back after any failed statement,
 * because a failed read may have dropped frames. */
const char *wal_buffer_vfs(void);

#endif
