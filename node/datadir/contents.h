/* Tells kvd's files in a data directory from those of other programs. Installers keep
 * their own files there; kvd never moves or removes those. */
#ifndef KVD_NODE_DATADIR_CONTENTS_H
#define KVD_NODE_DATADIR_CONTENTS_H

#include <stdbool.h>

#include "base/env.h"
#include "base/err.h"

/* Whether a member stores its data under this name. */
bool contents_is_own(const char *name);

/* Whether this is a member's data directory, even a damaged or unfinished one. */
bool contents_has_member(struct disk *disk, const char *dir);

/* Whether kvd has run in this directory. Other databases also have files named IDENTITY
 * and CURRENT. */
bool contents_has_run(struct disk *disk, const char *dir);

/* The directory has no IDENTITY. ERR_INVALID if a restore into it has not finished. */
int contents_check_restored(struct disk *disk, const char *dir, struct err *err);

/* The directory has no IDENTITY. ERR_INVALID if a new member there would hide data:
 * etcd's, part of a kvd member's, or either in a subdirectory. */
int contents_judge_new(struct disk *disk, const char *dir, struct err *err);

/* Logs a warning and returns true if the directory holds files of other programs. */
bool contents_warn_shared(struct disk *disk, const char *dir);

#endif
