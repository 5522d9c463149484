/* The URL options of a kvd.yaml that the operator may have edited. */
#ifndef KVD_CLI_SETUP_URL_OPTIONS_H
#define KVD_CLI_SETUP_URL_OPTIONS_H

#include "cli/lib/endpoint.h"
#include "cli/setup/installation.h"

/* Fills in the address, the listen address and the ports. False if the file has no https
 * URL for peers or for clients. */
bool url_options_recall(struct installation *in, const char *text,
                        struct setup_record *out);

/* Moves the URLs from what url_options_recall finds to the record's values. Other URLs
 * stay, and so does everything if the two agree. */
const char *url_options_move(struct installation *in, const char *text);

/* The value of a listen option for the record's listen address and any second one. */
const char *url_options_listen(struct installation *in, int64_t port);

/* The https URL of an option that has this host, or else the one that most likely serves
 * other machines. An advertised option defaults to its listen option. */
bool url_options_find(struct installation *in, const char *text, const char *option,
                      const char *host, struct endpoint *out);

#endif
