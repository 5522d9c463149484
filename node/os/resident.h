/* Locks the program's code and constants in memory. Under memory pressure the kernel
 * evicts unused pages, and the next access blocks the event loop on the disk, for 60 ms
 * if the disk is busy. */
#ifndef KVD_NODE_OS_RESIDENT_H
#define KVD_NODE_OS_RESIDENT_H

/* Locks about 15 MB, including libraries, in link order and up to the locked memory limit
 * (LimitMEMLOCK for a service). */
void resident_keep_code(void);

#endif
