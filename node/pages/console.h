/* Serves the static files of the web console at /ui/.
 *
 * The browser fetches all data through the JSON gateway with the signed-in user's auth
 * token. The usual permissions therefore apply, and the files are identical for all
 * users. web_calls.h defines which browser requests are accepted. */
#ifndef KVD_NODE_PAGES_CONSOLE_H
#define KVD_NODE_PAGES_CONSOLE_H

#include "node/http/http1.h"

/* A file of node/pages/ui. node/pages/embed generates the table. */
struct console_file {
    const char *name; /* NULL terminates the table */
    const char *type;
    const char *etag;
    const uint8_t *bytes; /* gzip */
    size_t len;
};
extern const struct console_file console_files[];

/* Renders the response. Returns false if the path does not belong to the console. */
bool console_render(const struct page_request *request, struct page *out);

#endif
