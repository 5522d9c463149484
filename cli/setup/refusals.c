/* A remedy must work when it is followed literally, and must neither delete data nor
 * harm another member. In particular, only a machine that is known not to be a clone is
 * told to remove its member. */
#include "cli/setup/refusals.h"

#include "base/check.h"
#include "node/pki/trust_dir.h"

#define UNCHANGED "; nothing was changed"
#define ADD_CLONE                                                                        \
    "To add a clone as a further member, run kvd join --force with a new token, and "    \
    "its own --name and --address. "

static const char *name_of(const struct installation *in)
{
    return in->here.record.name != NULL ? in->here.record.name : "NAME";
}

static bool is_alone(const struct installation *in)
{
    return in->here.trust != NULL && in->here.trust->peers->n_members <= 1;
}

/* The recorded command, with the option that this one contradicts. */
static const char *earlier_command(struct installation *in)
{
    const struct inspection *here = &in->here;

    if (!here->has_record) {
        return "kvd init or kvd join";
    }
    return installation_printf(in, "kvd %s%s%s%s", record_command(here->record.goal),
                               here->record.source, here->contradiction ? " " : "",
                               here->contradiction ? here->contradiction : "");
}

static const char *start_over(struct installation *in)
{
    return installation_printf(
        in,
        "To start over with an empty cluster, stop any member here, move %s and the "
        "contents of %s and %s elsewhere, and repeat this command",
        in->config_file, in->data_dir, in->trust_dir);
}

static int foreign_config(struct installation *in, struct err *err)
{
    static const char *const instead[N_GOALS] = {
        [GOAL_CREATE] = "",
        [GOAL_JOIN] = "",
        [GOAL_RESTORE] = (". To keep it, use kvctl snapshot restore instead, as kvd's "
                          "user, not as root"),
        [GOAL_SURVIVOR] = (". To keep it, use kvd --force-new-cluster instead, as kvd's "
                           "user, not as root (see kvctl member survivors)")};

    in->remedy = installation_printf(in,
                                     "Move it away, repeat this command, and copy your "
                                     "settings to the new file%s",
                                     instead[in->goal]);
    return err_set(err, ERR_EXISTS,
                   "%s has been modified or was not written by kvd init or kvd join for "
                   "this directory, and is not overwritten" UNCHANGED,
                   in->config_file);
}

static int unknown_files(struct installation *in, struct err *err)
{
    bool has_entry = in->here.data_entry != NULL;

    in->remedy = installation_printf(
        in,
        "Stop any program that uses that directory, move its contents elsewhere, and "
        "repeat this command%s",
        has_entry && in->here.has_data && in->goal == GOAL_CREATE
            ? installation_printf(in,
                                  ". To create a cluster with that data instead, run kvd "
                                  "init --from %s",
                                  installation_quote(in, in->data_dir))
            : "");
    if (!has_entry) {
        return err_set(err, ERR_EXISTS, "%s already holds a member's keys" UNCHANGED,
                       in->trust_dir);
    }
    return err_set(err, ERR_EXISTS,
                   "%s is not empty and may hold a member's data (%s)" UNCHANGED,
                   in->data_dir, in->here.data_entry);
}

static int remains(struct installation *in, struct err *err)
{
    if (installation_has(in, in->trust_dir, TRUST_FILE)) {
        in->remedy = installation_printf(
            in,
            "That member needs no kvd init to run. If its cluster has lost its quorum, "
            "use kvd init --from-survivor. %s",
            start_over(in));
        return err_set(err, ERR_EXISTS,
                       "%s already holds a member's keys, but no usable record of its "
                       "setup" UNCHANGED,
                       in->trust_dir);
    }
    in->remedy = installation_printf(
        in,
        "Mount its disk, run kvd join with a token from kvctl invite --replace %s, or "
        "restore a backup with kvd init --from. %s",
        name_of(in), start_over(in));
    return err_set(err, ERR_EXISTS,
                   "%s belongs to a member whose %s are missing" UNCHANGED,
                   in->config_file, in->here.has_data ? "keys" : "keys and data");
}

static int interrupted(struct installation *in, struct err *err)
{
    const struct inspection *here = &in->here;

    if (here->found == FOUND_COMMITTED) {
        in->remedy = "Repeat that command first, without --dry-run";
    } else if (in->goal == GOAL_CREATE && here->record.aside[0] != '\0') {
        in->remedy = "Repeat that command, or run another recovery or kvd join";
    } else {
        const char *abandon =
            in->goal == GOAL_JOIN
                ? "To start over instead, add --force and use a new token"
                : installation_printf(in,
                                      "To start over instead, move the contents of %s "
                                      "and %s elsewhere",
                                      in->trust_dir, in->data_dir);

        in->remedy = installation_printf(in, "Repeat that command. %s", abandon);
    }
    if (here->found == FOUND_INTERRUPTED && here->record.goal == GOAL_JOIN) {
        in->remedy = installation_printf(
            in,
            "%s; if kvctl member list shows an unstarted member at %s, remove it first",
            in->remedy,
            installation_url(in, here->record.address, here->record.peer_port));
    }
    return err_set(err, ERR_EXISTS, "an earlier %s was interrupted" UNCHANGED,
                   earlier_command(in));
}

static int no_data(struct installation *in, struct err *err)
{
    in->remedy = is_alone(in)
                     ? installation_printf(in,
                                           "Mount its disk, or restore a backup with kvd "
                                           "init --from. %s",
                                           start_over(in))
                     : "Start the member, which then joins the others. If they are lost "
                       "too, restore a backup with kvd init --from";
    return err_set(err, ERR_EXISTS,
                   "member %s was already set up, but has no data in %s; kvd init never "
                   "creates its cluster again",
                   name_of(in), in->data_dir);
}

static int no_config(struct installation *in, struct err *err)
{
    const char *rebuild =
        is_alone(in)
            ? "Restore that file, or run kvd init --from-survivor, which keeps the data "
              "and writes a new one"
            : installation_printf(
                  in,
                  "Restore that file, or run kvd join with a token from kvctl invite "
                  "--replace %s. If the quorum is lost, run kvd init --from-survivor",
                  name_of(in));

    in->remedy = installation_printf(in, "%s. %s", rebuild, start_over(in));
    return err_set(err, ERR_EXISTS,
                   "%s already belongs to member %s, whose %s is missing" UNCHANGED,
                   in->trust_dir, name_of(in), in->config_file);
}

static int change(struct installation *in, struct err *err)
{
    const struct inspection *here = &in->here;

    if (here->match == MATCH_OTHER && in->goal == GOAL_CREATE) {
        in->remedy = installation_printf(
            in, "That member needs no kvd init to run. %s%s", start_over(in),
            is_alone(in) ? ""
                         : "; its cluster then lacks a member until you replace it with "
                           "kvctl invite --replace");
    } else if (!is_alone(in)) {
        in->remedy = installation_printf(
            in,
            "To change an address or a port, edit the four URL options in %s and restart "
            "the member. To change its name, stop it, and run kvd join --name with a "
            "token from kvctl invite --replace %s",
            in->config_file, name_of(in));
    } else if (here->trust->founding != NULL) {
        in->remedy = start_over(in);
    } else if (in->goal == GOAL_JOIN) {
        in->remedy = "To apply the new options and keep the data, stop the member, and "
                     "run kvd init --from-survivor with them";
    } else {
        in->remedy = "To apply the new options and keep the data, stop the member, and "
                     "repeat this command with --from-survivor";
    }
    return err_set(err, ERR_EXISTS, "%s already belongs to member %s, from %s" UNCHANGED,
                   in->trust_dir, name_of(in), earlier_command(in));
}

static int removed(struct installation *in, struct err *err)
{
    in->remedy = "To add this machine again, run kvd join with a new token from kvctl "
                 "invite, which sets the old files aside";
    return err_set(err, ERR_REFUSED,
                   "member %s was removed from its cluster, or dropped by a "
                   "recovery" UNCHANGED,
                   name_of(in));
}

static int copy(struct installation *in, struct err *err)
{
    in->remedy = installation_printf(
        in,
        ADD_CLONE "If this is the original machine with a new address, edit the four URL "
                  "options in %s and restart the member",
        in->config_file);
    if (in->container != NULL) {
        in->remedy = "Attach this container's own volume. To set the copy aside and join "
                     "the other containers' cluster, run kvd join --force";
    }
    return err_set(err, ERR_REFUSED,
                   "this machine seems to be a clone of member %s, which runs elsewhere "
                   "or has another machine's address" UNCHANGED,
                   name_of(in));
}

static int needed(struct installation *in, struct err *err)
{
    if (in->here.standing == STANDING_LISTED) {
        in->remedy = installation_printf(
            in,
            ADD_CLONE
            "To set up the original machine again, stop its member, and use a token from "
            "kvctl invite --replace %s or, if it is the only member, kvd init "
            "--from-survivor. To add a member, run this command on another machine",
            name_of(in));
    } else {
        in->remedy = installation_printf(
            in,
            "If a recovery has replaced that cluster, stop all its members. Otherwise "
            "run kvctl member remove %s in that cluster. Then run kvd join with an "
            "unused token",
            name_of(in));
    }
    return err_set(err, ERR_REFUSED,
                   "this machine's member still belongs to a cluster with a quorum "
                   "(%s)" UNCHANGED ", and this token was not used",
                   in->here.needed_at);
}

static int alone(struct installation *in, struct err *err)
{
    in->remedy = installation_printf(
        in,
        "If kvd init ran here by mistake, or that cluster is no longer needed, %srepeat "
        "this command with --force, which sets its data aside",
        in->packaged ? "" : "stop the member and ");
    return err_set(err, ERR_REFUSED,
                   "this machine runs a cluster of its own (%s), of which it is the only "
                   "member" UNCHANGED ", and this token was not used",
                   in->here.needed_at);
}

static int forked(struct installation *in, struct err *err)
{
    in->remedy = installation_printf(
        in,
        "To return this machine to the token's cluster, %srun kvd join with a token from "
        "kvctl invite --replace %s in that cluster, which sets the data here aside. Then "
        "run kvctl revision advance --yes, or its fencing tokens stay below those issued "
        "here. To keep the recovered cluster instead, stop the other cluster's members, "
        "and run kvd join on each with a token from this machine",
        in->packaged ? "" : "stop the member and ", name_of(in));
    return err_set(err, ERR_REFUSED,
                   "a recovery has split member %s from the token's cluster (%s), which "
                   "still has a quorum" UNCHANGED ", and this token was not used",
                   name_of(in), in->here.needed_at);
}

int refusals_explain(struct installation *in, struct err *err)
{
    static int (*const explain[])(struct installation *, struct err *) = {
        [REFUSE_FOREIGN_CONFIG] = foreign_config,
        [REFUSE_UNKNOWN_FILES] = unknown_files,
        [REFUSE_REMAINS] = remains,
        [REFUSE_INTERRUPTED] = interrupted,
        [REFUSE_NO_DATA] = no_data,
        [REFUSE_NO_CONFIG] = no_config,
        [REFUSE_CHANGE] = change,
        [REFUSE_REMOVED] = removed,
        [REFUSE_COPY] = copy,
        [REFUSE_NEEDED] = needed,
        [REFUSE_ALONE] = alone,
        [REFUSE_FORKED] = forked,
    };
    int rc;

    CHECK(plan_refuses(in->action));
    rc = explain[in->action](in, err);
    CHECK(in->remedy != NULL);
    return rc;
}
