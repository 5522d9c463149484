/* The owner of the files that kvd init and kvd join write to a trust directory. */
#ifndef KVD_CLI_SETUP_TRUST_OWNER_H
#define KVD_CLI_SETUP_TRUST_OWNER_H

/* From now on, files that root writes there belong to the directory's owner. */
void trust_owner_keep(void);

#endif
