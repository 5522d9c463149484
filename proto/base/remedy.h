/* The advice at the end of every error about damage that a member cannot repair. */
#ifndef KVD_BASE_REMEDY_H
#define KVD_BASE_REMEDY_H

#define DAMAGE_REMEDY                                                                    \
    "if the other members have a quorum, start this member with --rejoin; otherwise "    \
    "see kvctl member survivors --help, or restore a backup if it is the only member"

#endif
