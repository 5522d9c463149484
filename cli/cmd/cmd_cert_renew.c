/* kvctl cert renew: reissues the certificates in a directory of kvctl cert init with new
 * keys and the same names. That contacts no server; members reload the files
 * automatically. Files from kvctl login are renewed by their cluster instead. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "cli/cmd/cert_dir.h"
#include "cli/command.h"
#include "cli/trust/credentials.h"
#include "cli/trust/renew_all.h"

#define DAY_S 86400

struct renew_options {
    int64_t days;
};

/* One run over a directory. */
struct renewal {
    struct cert_dir *dir;
    struct cert *ca;
    int64_t now_s;
    int64_t days; /* 0: the previous lifetime */
    FILE *out;
};

static bool is_ca_name(const char *name)
{
    return strcmp(name, CERT_CA_NAME) == 0;
}

static int64_t lifetime_s(const struct cert *cert)
{
    return cert_until_s(cert) - cert_from_s(cert);
}

/* Less than a third of its lifetime remains. */
static bool is_due(const struct cert *cert, int64_t now_s)
{
    return 3 * (cert_until_s(cert) - now_s) < lifetime_s(cert);
}

static int replace(struct renewal *run, const char *name, const struct cert *old,
                   struct err *err)
{
    bool is_ca = is_ca_name(name);
    int64_t until_s =
        run->now_s + (run->days > 0 ? run->days * DAY_S : lifetime_s(old) - CERT_SKEW_S);
    struct cert *cert;
    int rc;

    if (!is_ca && until_s > cert_until_s(run->ca)) {
        until_s = cert_until_s(run->ca);
    }
    if (until_s <= run->now_s) {
        return err_set(err, ERR_INVALID,
                       "the CA in %s has expired: renew it first, with kvctl cert renew "
                       "%s " CERT_CA_NAME,
                       run->dir->path, run->dir->path);
    }
    rc = cert_renew(old, is_ca ? NULL : run->ca, run->now_s - CERT_SKEW_S, until_s, &cert,
                    err);
    if (rc == 0) {
        rc = cert_dir_replace(run->dir, name, cert, err);
        cert_free(cert);
    }
    if (rc == 0) {
        fprintf(run->out,
                "%s: renewed for %lld days; the previous certificate is %s.crt.old\n",
                name, (long long)((until_s - run->now_s) / DAY_S), name);
    }
    return rc;
}

/* Unless it was named, a certificate is renewed only if due, and skipped if another CA
 * issued it. */
static int renew(struct renewal *run, const char *name, bool named, struct err *err)
{
    struct cert *old;
    int rc = cert_dir_load(run->dir, name, &old, err);

    if (rc != 0) {
        return rc;
    }
    if (!cert_is_from(old, run->ca)) {
        rc = named ? err_set(err, ERR_INVALID,
                             "%s/%s.crt was not issued by the CA in this directory; "
                             "renew it with its issuer",
                             run->dir->path, name)
                   : 0;
    } else if (named || is_due(old, run->now_s)) {
        rc = replace(run, name, old, err);
    } else {
        fprintf(run->out, "%s: valid for %lld more days, not renewed\n", name,
                (long long)((cert_until_s(old) - run->now_s + DAY_S / 2) / DAY_S));
    }
    cert_free(old);
    return rc;
}

/* A certificate cannot outlive its CA, so a renewed CA is reloaded for the next ones. */
static int renew_named(struct renewal *run, const char *name, struct err *err)
{
    int rc =
        cert_name_valid(name)
            ? renew(run, name, true, err)
            : err_set(err, ERR_INVALID, "\"%s\" is not a valid certificate name", name);

    if (rc == 0 && is_ca_name(name)) {
        cert_free(run->ca);
        run->ca = NULL;
        rc = cert_dir_load_ca(run->dir, &run->ca, err);
    }
    return rc;
}

static int renew_all(struct renewal *run, struct arena *arena, struct err *err)
{
    const char **names;
    size_t n;
    int rc = cert_dir_names(run->dir, arena, &names, &n, err);

    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = is_ca_name(names[i]) ? 0 : renew(run, names[i], false, err);
    }
    if (rc == 0 && is_due(run->ca, run->now_s)) {
        fprintf(run->out,
                "The CA expires in %lld days: run kvctl cert renew %s " CERT_CA_NAME
                ", then distribute the new ca.crt to all members and clients\n",
                (long long)((cert_until_s(run->ca) - run->now_s) / DAY_S),
                run->dir->path);
    }
    return rc;
}

static bool is_from_login(const char *dir)
{
    struct stored_credentials stored;
    int rc = credentials_load(dir, &stored, NULL);

    credentials_close(&stored);
    return rc == 0 || rc == ERR_INVALID;
}

static enum exit_code run(struct session *session, const void *values, const char **args,
                          size_t n_args, struct err *err)
{
    const struct renew_options *options = values;
    struct cert_dir dir;
    struct renewal renewal = {.dir = &dir,
                              .now_s = time(NULL),
                              .days = options->days,
                              .out = session->printer.out};
    int rc;

    if (options->days < 0 || options->days > CERT_DAYS_MAX) {
        return command_fail(err, EXIT_ARGUMENTS, "--days must be from 1 to %d",
                            CERT_DAYS_MAX);
    }
    if (n_args == 0 || is_from_login(args[0])) {
        return options->days != 0
                   ? command_fail(err, EXIT_ARGUMENTS,
                                  "--days needs a directory from kvctl cert init")
                   : exit_code_of(renew_all_credentials(session, args, n_args, err));
    }
    rc = cert_dir_open(&dir, args[0], false, err);
    if (rc != 0) {
        return exit_code_of(rc);
    }
    rc = cert_dir_check_unadopted(&dir, err);
    if (rc == 0) {
        rc = cert_dir_load_ca(&dir, &renewal.ca, err);
    }
    for (size_t i = 1; rc == 0 && i < n_args; i++) {
        rc = renew_named(&renewal, args[i], err);
    }
    if (rc == 0 && n_args == 1) {
        rc = renew_all(&renewal, &session->arena, err);
    }
    cert_free(renewal.ca);
    cert_dir_close(&dir, true);
    return exit_code_of(rc);
}

static const struct option_spec specs[] = {
    {"days", 0, OPTION_NUMBER, offsetof(struct renew_options, days), "N",
     "validity period in days (default: same as the previous certificate)"},
};
static const struct renew_options defaults;

const struct command command_cert_renew = {
    .name = "cert renew",
    .args = "[DIR [NAME...]]",
    .summary = "renew certificates from kvctl login or kvctl cert init",
    .details =
        "Renews the certificates that have less than a third of their lifetime\n"
        "left, so it is safe to run from a timer.\n\n"
        "Without an argument, it asks the cluster of each context from kvctl\n"
        "login, and also picks up a new CA. The arguments can instead be\n"
        "directories from kvctl login --dir. Files keep their owner and mode.\n"
        "The exit code is nonzero if any of them cannot be renewed, or checked\n"
        "with a majority of the members.\n\n"
        "In a directory from kvctl cert init, it signs with the CA there, and\n"
        "NAME selects certificates even if they are not due. A renewed certificate\n"
        "has the same names, hosts and key type, and a new key. The previous\n"
        "files are kept as NAME.crt.old and NAME.key.old.\n\n"
        "Members and clients reload certificate files automatically. If they use\n"
        "copies, replace those with the new files. The CA is renewed only when\n"
        "you name it (ca). It keeps its key, so the certificates that it signed\n"
        "remain valid.\n\n"
        "Examples:\n"
        "  kvctl cert renew\n"
        "  kvctl cert renew certs\n"
        "  kvctl cert renew certs m1 --days 90\n",
    .output = OUTPUT_TEXT,
    .specs = specs,
    .n_specs = ARRAY_LEN(specs),
    .defaults = &defaults,
    .options_size = sizeof(struct renew_options),
    .args_max = 64,
    .offline = true,
    .run = run,
};
