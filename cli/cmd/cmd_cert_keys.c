/* kvctl cert list and revoke: the keys that a managed cluster accepts. */
#include <string.h>

#include "api/bytes.h"
#include "base/local_time.h"
#include "base/mem.h"
#include "cli/admin/trust.h"
#include "cli/command.h"
#include "cli/print/print_ops.h"
#include "cli/print/rows.h"

/* ---- list ---- */

static const char *rotation_of(const Kvd__V1__Authority *authority,
                               const Kvd__V1__ListedKey *key)
{
    if (authority->phase == KVD__V1__AUTHORITY__PHASE__STABLE) {
        return "";
    }
    if (key->progress == KVD__V1__LISTED_KEY__PROGRESS__NONE) {
        return "lacks the new CA";
    }
    return key->progress == KVD__V1__LISTED_KEY__PROGRESS__TRUSTS ? "trusts the new CA"
                                                                  : "uses the new CA";
}

static void print_rows(struct printer *p, const Kvd__V1__ListTrustResponse *list)
{
    static const char *const headings[] = {"KEY",     "KIND",     "NAME", "HOST",
                                           "CREATED", "ROTATION", NULL};
    struct rows rows;

    rows_open(&rows, p, headings);
    for (size_t i = 0; i < list->n_keys; i++) {
        const Kvd__V1__ListedKey *key = list->keys[i];
        bool is_member = key->member_id != 0;
        char when[LOCAL_TIME_TEXT] = "";
        char id[TRUST_ID_TEXT];

        local_time_text(key->created_ms, when);
        rows_add_text(&rows, "%.*s", TRUST_SHORT_ID, trust_id_text(key->id, id));
        rows_add(&rows, slice_str(is_member ? "member" : "user"));
        rows_add(&rows, slice_str(is_member ? key->name : key->user));
        rows_add(&rows, slice_str(is_member ? "" : key->name));
        rows_add_text(&rows, "%s", when);
        rows_add_text(&rows, "%s", rotation_of(list->authority, key));
    }
    rows_close(&rows);
}

static enum exit_code run_list(struct session *session, const void *values,
                               const char **args, size_t n_args, struct err *err)
{
    struct printer *p = &session->printer;
    Kvd__V1__ListTrustResponse *list;
    int rc = trust_list(session, &list, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    if (print_json_open(p, list->header)) {
        trust_json_authority(&p->json, list->authority);
        trust_json_keys(&p->json, "keys", list->keys, list->n_keys);
        print_json_close(p);
        return EXIT_OK;
    }
    print_rows(p, list);
    fflush(p->out);
    if (list->authority->phase != KVD__V1__AUTHORITY__PHASE__STABLE) {
        fputs("A CA rotation is in progress; complete it with kvctl cert rotate-ca "
              "--finish.\n",
              stderr);
    }
    return EXIT_OK;
}

const struct command command_cert_list = {
    .name = "cert list",
    .args = "",
    .summary = "list the keys of members and users that the cluster accepts",
    .details =
        "Applies to a cluster from kvd init or kvctl cert adopt, where a\n"
        "certificate is valid only while its key is listed. During a CA rotation,\n"
        "the last column shows who has the new CA.\n\n"
        "Example:\n"
        "  kvctl cert list -w table\n",
    .run = run_list,
};

/* ---- revoke ---- */

/* Marks the keys that one argument names. */
static int select_keys(const Kvd__V1__ListTrustResponse *list, const char *text,
                       bool *selected, struct err *err)
{
    size_t by_user = 0, by_id = 0;
    bool is_member = false;

    for (size_t i = 0; i < list->n_keys; i++) {
        const Kvd__V1__ListedKey *key = list->keys[i];
        bool has_id = trust_id_matches(key->id, text);
        bool has_user = key->member_id == 0 && strcmp(key->user, text) == 0;

        if (key->member_id != 0) {
            is_member |= has_id || strcmp(key->name, text) == 0;
        } else if (has_id || has_user) {
            selected[i] = true;
            by_user += has_user;
            by_id += !has_user;
        }
    }
    if (by_id + (by_user > 0) > 1) {
        return err_set(err, ERR_INVALID, "\"%s\" is ambiguous; use a longer key ID",
                       text);
    }
    if (by_id + by_user == 0 && is_member) {
        return err_set(err, ERR_REFUSED, "%s is a member; use kvctl member remove", text);
    }
    if (by_id + by_user == 0) {
        return err_set(err, ERR_NOT_FOUND,
                       "\"%s\" is neither a key ID nor a user with a key; see kvctl cert "
                       "list and kvctl invite --list",
                       text);
    }
    return 0;
}

/* An unused invitation would let a revoked user return. */
static void select_invitations(const Kvd__V1__ListTrustResponse *list, const char **args,
                               size_t n_args, Kvd__V1__RevokeTrustRequest *request)
{
    for (size_t i = 0; i < list->n_invitations; i++) {
        const Kvd__V1__Invitation *invitation = list->invitations[i];
        bool named = false;

        for (size_t k = 0; k < n_args; k++) {
            named |=
                invitation->user[0] != '\0' && strcmp(invitation->user, args[k]) == 0;
        }
        if (named && invitation->used_by.len == 0) {
            request->invitations[request->n_invitations++] = invitation->id;
        }
    }
}

static int check_own_key(struct session *session,
                         const Kvd__V1__RevokeTrustRequest *request, bool force,
                         struct err *err)
{
    const Kvd__V1__ListedKey *caller = trust_caller(session);

    for (size_t i = 0; caller != NULL && i < request->n_keys; i++) {
        if (!slice_eq(api_slice(caller->id), api_slice(request->keys[i]))) {
            continue;
        }
        if (!force) {
            return err_set(err, ERR_REFUSED,
                           "this would revoke the key that you are using and lock you "
                           "out; nothing was revoked; pass --force to do it anyway");
        }
        fputs("warning: revoking the key that you are using; root on a member can get a "
              "new one with kvctl login\n",
              stderr);
    }
    return 0;
}

static void print_revoked(struct printer *p, const Etcdserverpb__ResponseHeader *header,
                          Kvd__V1__ListedKey *const *keys,
                          const Kvd__V1__RevokeTrustRequest *request)
{
    char id[TRUST_ID_TEXT];

    if (print_json_open(p, header)) {
        trust_json_keys(&p->json, "revoked", keys, request->n_keys);
        json_name(&p->json, "invitations_revoked");
        json_uint(&p->json, request->n_invitations);
        print_json_close(p);
        return;
    }
    for (size_t i = 0; i < request->n_keys; i++) {
        fprintf(p->out, "revoked key %.*s of user %s\n", TRUST_SHORT_ID,
                trust_id_text(keys[i]->id, id), keys[i]->user);
    }
    for (size_t i = 0; i < request->n_invitations; i++) {
        fprintf(p->out, "revoked invitation %.*s\n", TRUST_SHORT_ID,
                trust_id_text(request->invitations[i], id));
    }
}

static enum exit_code run_revoke(struct session *session, const void *values,
                                 const char **args, size_t n_args, struct err *err)
{
    Kvd__V1__RevokeTrustRequest request = KVD__V1__REVOKE_TRUST_REQUEST__INIT;
    const Kvd__V1__RevokeTrustResponse *res;
    struct arena *arena = &session->arena;
    Kvd__V1__ListTrustResponse *list;
    const bool *force = values;
    bool *selected;
    int rc = trust_list(session, &list, err);

    if (rc != 0) {
        return exit_code_of(rc);
    }
    selected = arena_zero(arena, list->n_keys + 1);
    for (size_t i = 0; rc == 0 && i < n_args; i++) {
        rc = select_keys(list, args[i], selected, err);
    }
    request.keys = arena_alloc(arena, (list->n_keys + 1) * sizeof(*request.keys));
    request.invitations =
        arena_alloc(arena, (list->n_invitations + 1) * sizeof(*request.invitations));
    for (size_t i = 0; i < list->n_keys; i++) {
        if (selected[i]) {
            list->keys[request.n_keys] = list->keys[i];
            request.keys[request.n_keys++] = list->keys[i]->id;
        }
    }
    select_invitations(list, args, n_args, &request);
    if (rc == 0) {
        rc = check_own_key(session, &request, *force, err);
    }
    if (rc == 0) {
        rc = trust_call(session, &client_trust_revoke, &request.base, &res, err);
    }
    if (rc == 0) {
        print_revoked(&session->printer, res->header, list->keys, &request);
    }
    return exit_code_of(rc);
}

static const struct option_spec revoke_specs[] = {
    {"force", 0, OPTION_FLAG, 0, NULL, "also revoke the key that this command uses"},
};

const struct command command_cert_revoke = {
    .name = "cert revoke",
    .args = "USER|ID...",
    .summary = "lock out a user's keys, or one key",
    .details =
        "Takes effect immediately, also on open connections. An argument is a key\n"
        "ID from kvctl cert list, or a user, which selects all of that user's keys\n"
        "and unused invitations. The user and its roles remain. To lock out a\n"
        "member, run kvctl member remove.\n\n"
        "Examples:\n"
        "  kvctl cert revoke app\n"
        "  kvctl cert revoke 3fa81c09d2e4b675\n",
    .output = OUTPUT_NO_TABLE,
    .specs = revoke_specs,
    .n_specs = ARRAY_LEN(revoke_specs),
    .options_size = sizeof(bool),
    .args_min = 1,
    .args_max = 1000,
    .run = run_revoke,
};
