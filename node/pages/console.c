/* Looks up the console's embedded files by name. Unknown names are left to the caller,
 * which returns 404. */
#include "node/pages/console.h"

#include <string.h>

#include "base/check.h"
#include "base/prefix.h"

static const char headers[] =
    "Content-Encoding: gzip\r\n"
    "Cache-Control: no-cache\r\n"
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'\r\n"
    "X-Frame-Options: DENY\r\n"
    "Referrer-Policy: no-referrer\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n";

/* The files refer to each other relative to this directory. */
static const char redirect_header[] = "Location: ui/\r\n";

static const struct console_file *find_file(struct slice name)
{
    const struct console_file *file = console_files;

    if (name.len == 0) {
        name = slice_str("index.html");
    }
    while (file->name != NULL && !slice_eq(slice_str(file->name), name)) {
        file++;
    }
    return file->name != NULL ? file : NULL;
}

static void render_file(const struct page_request *request,
                        const struct console_file *file, struct page *out)
{
    out->status = slice_eq(request->known, slice_str(file->etag)) ? 304 : 200;
    out->type = file->type;
    out->etag = file->etag;
    out->headers = headers;
    if (out->status == 200) {
        CHECK(buf_append(&out->body, file->bytes, file->len) == 0);
    }
}

/* Returns the path without the query. */
static struct slice path_of(const struct page_request *request)
{
    struct slice path = request->target;
    const uint8_t *query = path.len > 0 ? memchr(path.ptr, '?', path.len) : NULL;

    path.len = query != NULL ? (size_t)(query - path.ptr) : path.len;
    return path;
}

bool console_render(const struct page_request *request, struct page *out)
{
    static const char folder[] = "/ui/";
    size_t len = strlen(folder);
    struct slice path = path_of(request);
    bool is_short = slice_eq(path, slice_str("/")) || slice_eq(path, slice_str("/ui"));
    const struct console_file *file = NULL;

    if (slice_starts_with(path, slice_of(folder, len))) {
        file = find_file(slice_of(path.ptr + len, path.len - len));
    }
    if (file == NULL && !is_short) {
        return false;
    }
    if (!request->is_get) {
        page_render_error(405, "Method Not Allowed", out);
    } else if (is_short) {
        page_render_error(307, "The console is at /ui/", out);
        out->headers = redirect_header;
    } else {
        render_file(request, file, out);
    }
    return true;
}
