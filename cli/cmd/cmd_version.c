/* kvctl version. */
#include "cli/command.h"
#include "cli/print/print_ops.h"
#include "node/config/version.h"

static void add_field(void *json, const char *name, const char *version)
{
    json_name(json, name);
    json_text(json, slice_str(version));
}

static void print_line(void *out, const char *name, const char *version)
{
    fprintf(out, "%s version: %s\n", name, version);
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    struct printer *p = &session->printer;

    (void)values;
    (void)args;
    (void)n_args;
    (void)err;
    if (print_json_open(p, NULL)) {
        json_name(&p->json, "kvctl");
        json_text(&p->json, slice_str(KVD_VERSION));
        json_name(&p->json, "api");
        json_text(&p->json, slice_str("3.6"));
        json_name(&p->json, "libraries");
        json_open_object(&p->json);
        version_each(VERSION_OF_KVCTL, add_field, &p->json);
        json_close_object(&p->json);
        print_json_close(p);
        return EXIT_OK;
    }
    fprintf(p->out, "kvctl version: %s\nAPI version: 3.6\n", KVD_VERSION);
    version_each(VERSION_OF_KVCTL, print_line, p->out);
    return EXIT_OK;
}

const struct command command_version = {
    .name = "version",
    .args = "",
    .summary = "print the version of kvctl",
    .details =
        "Also prints the version of the etcd v3 API that kvctl implements and the\n"
        "versions of the libraries that parse untrusted input.\n",
    .offline = true,
    .run = run,
};
