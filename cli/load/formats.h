/* The file formats of kvctl load. Each parser adds to the pairs, or returns ERR_INVALID
 * or ERR_TOO_BIG with the file and the line. No message quotes a value. */
#ifndef KVD_CLI_LOAD_FORMATS_H
#define KVD_CLI_LOAD_FORMATS_H

#include "cli/exit.h"
#include "cli/load/pairs.h"

/* The first member of a dump is "kvctl_dump" with this version. */
#define LOAD_DUMP_VERSION 1

#define LOAD_FORMAT_NAMES "kvctl, etcdctl, consul, env, properties, yaml or json"

/* The values of the options with these names; NULL if not given. */
struct load_options {
    const char *format;
    const char *variables;
    const char *profile;
    const char *prefix;
    const char *strip_prefix;
    bool warn_losses; /* not an option; see losses.h */
};

/* Opens the pairs and fills them, renamed and sorted, from the file or, if path is "-",
 * from stdin. The caller closes them, also after a failure. */
enum exit_code load_read(struct load_pairs *pairs, const char *path,
                         const struct load_options *options, struct err *err);

/* Returns false if there is no format of that name. */
bool load_format_parse(const char *name, enum load_format *out);

/* Reads pairs->path, or stdin if `from_stdin`, and parses it with load_text. */
int load_file(struct load_pairs *pairs, bool from_stdin, struct err *err);

/* Converts the bytes to UTF-8, resolves LOAD_DETECT and runs one of the parsers below. */
int load_text(struct load_pairs *pairs, struct slice bytes, struct err *err);

/* Does this JSON text begin like an export, rather than like a nested document? */
bool load_is_export(struct slice text);

int load_export(struct load_pairs *pairs, struct slice text, struct err *err);
int load_dotenv(struct load_pairs *pairs, struct slice text, struct err *err);
int load_properties(struct load_pairs *pairs, struct slice text, struct err *err);
int load_yaml(struct load_pairs *pairs, struct slice text, struct err *err);
int load_json(struct load_pairs *pairs, struct slice text, struct err *err);

/* The number of the line that holds the byte at this offset. */
size_t load_line_at(struct slice text, size_t offset);

#endif
