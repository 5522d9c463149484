/* A model of kvctl mirror cutover (cli/mirror), with and without --source-lost.
 * test_model.py checks it with Spin, and removes each condition in turn.
 *
 * The command, the mirror and the holder of one lock share the target. A step is one request,
 * and any time may pass between two steps. Until the faults end, the source can be lost, and
 * either program can crash or time out at every step. The promises:
 *
 *   exclusive  an open target grants the lock to nobody else while its holder relies on it
 *   leased     a promoted target has no key that has lost its lease
 *   open       after exit code 0, the target stays the primary cluster and accepts clients
 *   truthful   after exit code 0 without a warning, the lease has its original TTL
 *   restored   no warning is needed if the mirror has survived the faults
 *   finished   once the faults end, the command succeeds
 *
 * Assumed: an interruption is shorter than the ten minutes of an extended or temporary lease,
 * and, unless MIRROR_STOPS is set, the mirror keeps renewing once a planned cutover has compared
 * the keys. A lost source renews no lease: the operator has stopped it, since hung disks do not.
 * Not modeled: --undo, --force, several leases in a batch, and two live mirrors. */

/* The verifier reads its settings from environment variables, so that it is compiled only once.
 * Replay a violation with ./pan -r. Each of these switches is 0 unless it is set to 1:
 *
 *   OLD_MIRROR, OLD_COMMAND  that program is from 0.7.0
 *   OLD_SUCCESSOR            a mirror from 0.7.0 replaces one that has crashed
 *   STEADY_MIRROR            the mirror does not crash, time out or lose its claim
 *   STEADY_COMMAND           the command does not crash or time out
 *   STEADY_LEASE             the lease does not expire before the cutover is complete
 *   PLANNED, FAILOVER        the source is never lost, or is lost from the start
 *   MIRROR_STOPS             the mirror can stop for good, and until the freeze, the holder can
 *                            release its lock and take it again
 *   NO_LOCKS                 the command has --no-locks
 *   NO_REQUEST_IDS           the target is etcd, or the user cannot expire request IDs
 *   OVERTAKEN                a revocation can arrive after a mirror has repaired its batch,
 *                            and before a failover has advanced the revision */
bool OLD_MIRROR, OLD_COMMAND, OLD_SUCCESSOR, STEADY_MIRROR, STEADY_COMMAND, STEADY_LEASE;
bool PLANNED, FAILOVER, NO_REQUEST_IDS, OVERTAKEN, MIRROR_STOPS, NO_LOCKS;
byte WITHOUT, ONLY;
#define SETTING(name) now.name = getenv(#name) != NULL ? atoi(getenv(#name)) : 0

/* The conditions. WITHOUT=NUMBER removes one. */
#define PARKING          1  /* keys wait on a temporary lease, not without one */
#define RETURN_KEYS      2  /* a failover returns the keys of an abandoned batch */
#define FENCE_FIRST      3  /* returning them begins with a write of the mark */
#define REVOKE_IN_CLAIM  4  /* the mirror revokes only while its claim lasts */
#define ADVANCE_AGAIN    5  /* a failover expires request IDs after any abandoned batch */
#define GUARD_OPENING    6  /* the last stage is written only if no batch has begun */
#define GUARD_DELETION   7  /* a failed cutover deletes only the record that it has read */
#define CLAIM_AGAIN      8  /* without its source, the mirror replaces a lapsed claim */
#define SPARE_WAITS      9  /* one that has not read the TTLs keeps no claim */
#define CLAIM_LEASE      10 /* a key whose lease has ended gets the lease of the claim */
#define EXPIRY_ORDER     11 /* renewals go in order of expiry */
#define RESET_OWN_TTL    12 /* the mark drops own_ttl before any extended lease is granted */
#define RECHECK_STAGE    13 /* a mirror that finds the target open reads the stage again */
#define STANDBY_AT_NONE  14 /* it closes the target only before a cutover (0d6fc92e) */
#define KEEP_RECORD      15 /* an interrupted failover keeps its record (09d3d2d0) */
#define RECHECK_LOCKS    16 /* --no-locks checks again after the freeze */
#define WITH(condition)        (WITHOUT != (condition))
#define MIRROR_HAS(condition)  (!old_mirror && WITH(condition))
#define COMMAND_HAS(condition) (!OLD_COMMAND && WITH(condition))

/* ONLY=NUMBER checks a single promise. */
#define EXCLUSIVE 1
#define LEASED    2
#define OPEN      3
#define TRUTHFUL  4
#define RESTORED  5
#define FINISHED  6
#define PROMISE(name, holds) assert((ONLY != 0 && ONLY != name) || (holds))

#define NONE   0
#define LEASES 1
#define FROZEN 2
#define DONE   3

mtype = {
    /* The lock's key, and its lease. */
    Attached, Parked, OnClaim, Permanent, Absent, Extended, Original,
    /* The next step of a program. */
    Start, Fence, FindKeys, GrantAgain, Return, Unlist, Exited,
    Ask, Recheck, Close, Resume, Copy, CopyLease, CopyKey, Copied, Settle, ReadKeys, Park,
    Revoke, Grant, Attach, EndBatch, Record, Idle,
    Begin, ReadMark, FindMirror, Advance, Await, Freeze, Compare, Confirm, Promote, Open
};

typedef Mark {
    bool copying;
    bool listed; /* a batch */
    bool own_ttl
};

/* What a program has read. The two flags stand for comparisons of revisions. */
typedef Program {
    mtype step = Start;
    byte stage;
    Mark mark;
    bool same_mark;
    bool same_record
};
Program mirror, command;
#define CURRENT(p) (p.same_mark && p.same_record)
#define TTL_FOR(p) (p.stage == NONE -> Extended : Original)

/* The target. */
mtype key = Attached;
mtype lease = Extended;
Mark mark;
byte stage;
bool mark_is_newer; /* than the cutover record */
bool claimed = true;
bool closed = true;

/* Requests whose sender no longer waits for them. */
bool late_parking, late_revocation, late_deletion;
bool overtaken; /* a mirror has begun to repair the batch of that revocation */

bool source_up;
bool holds = true; /* the holder relies on its lock */
bool faults = true;

bool old_mirror, stopped;
bool knows_ttl = true, has_source, has_key, was_copying; /* of the mirror */
bool failover, compared, warned, undisturbed;            /* of the command */

/* Renewals after a planned cutover. Each takes one unit of time. */
#define SHORT_TTL 3
byte other_leases_due = SHORT_TTL, time_left = SHORT_TTL;

inline read_state(p) {
    p.stage = stage;
    p.mark.copying = mark.copying; p.mark.listed = mark.listed; p.mark.own_ttl = mark.own_ttl;
    p.same_mark = true; p.same_record = true
}

inline restart(p) {
    p.step = Start; p.stage = NONE;
    p.mark.copying = false; p.mark.listed = false; p.mark.own_ttl = false;
    p.same_mark = false; p.same_record = false
}

inline save_mark(p, is_copying, is_listed, has_own_ttl, next) {
    if
    :: CURRENT(p) ->
        mark.copying = is_copying; mark.listed = is_listed; mark.own_ttl = has_own_ttl;
        mark_is_newer = true; late_parking = false;
        mirror.same_mark = false; command.same_mark = false;
        read_state(p); p.step = next
    :: else -> restart(p)
    fi
}

inline store_stage(to) {
    stage = to; mark_is_newer = false; late_parking = false;
    late_deletion = late_deletion && !COMMAND_HAS(GUARD_DELETION);
    mirror.same_record = false; command.same_record = false
}

inline set_stage(to, next) {
    if
    :: command.stage >= to -> command.step = next
    :: command.stage < to && command.same_record ->
        store_stage(to); command.stage = to; command.same_record = true; command.step = next
    :: else -> restart(command)
    fi
}

inline grant(p)    { lease = (lease == Absent -> TTL_FOR(p) : lease) }
inline end_lease() { lease = Absent; key = (key == Attached -> Absent : key) }
inline end_claim() { claimed = false; key = (key == OnClaim -> Absent : key) }
inline advance()   { late_revocation = late_revocation && NO_REQUEST_IDS }

inline attach(p, next) {
    if
    :: CURRENT(p) && lease != Absent -> key = Attached; p.step = next
    :: else -> restart(p)
    fi
}

/* mirror_leases_unpark, which both programs run. */
inline unpark(p, next) {
    if
    :: p.step == Fence && WITH(FENCE_FIRST) -> save_mark(p, true, true, false, FindKeys)
    :: p.step == Fence && !WITH(FENCE_FIRST) -> p.step = FindKeys
    :: p.step == FindKeys -> p.step = (key == Parked -> GrantAgain : Unlist)
    :: p.step == GrantAgain -> grant(p); p.step = Return
    :: p.step == Return -> attach(p, Unlist)
    :: p.step == Unlist ->
        /* Revoking the temporary lease deletes a key that was parked since FindKeys. */
        key = (key == Parked && CURRENT(p) -> Absent : key);
        save_mark(p, true, false, false, next)
    fi
}

inline begin_attempt() {
    read_state(mirror); has_source = source_up;
    claimed = claimed || source_up ||
              (MIRROR_HAS(CLAIM_AGAIN) && (knows_ttl || !WITH(SPARE_WAITS)));
    overtaken = late_revocation && (overtaken || claimed);
    if
    :: stage == DONE -> mirror.step = Open
    :: stage != DONE && !claimed -> mirror.step = Idle
    :: else -> mirror.step = (mark.listed && !old_mirror -> Fence : Resume)
    fi
}

inline mirror_step() {
    if
    :: mirror.step == Start -> begin_attempt()
    :: unpark(mirror, Resume)
    :: mirror.step == Resume && !has_source ->
        if
        :: !knows_ttl && MIRROR_HAS(SPARE_WAITS) -> end_claim(); mirror.step = Idle
        :: else -> mirror.step = (!mirror.mark.own_ttl && (mirror.stage == LEASES ||
                                  (mirror.stage == FROZEN && !old_mirror)) -> Settle : Idle)
        fi
    :: mirror.step == Resume && has_source ->
        if
        :: mirror.stage == NONE && mirror.mark.own_ttl && MIRROR_HAS(RESET_OWN_TTL) ->
            save_mark(mirror, mark.copying, false, false, Ask)
        :: else -> mirror.step = (mirror.stage == NONE || !WITH(STANDBY_AT_NONE) -> Ask : Copy)
        fi

    /* standby.c */
    :: mirror.step == Ask -> mirror.step = (closed -> Copy : Recheck)
    :: mirror.step == Recheck ->
        mirror.step = (mirror.same_record || !MIRROR_HAS(RECHECK_STAGE) -> Close : Start)
    :: mirror.step == Close -> closed = true; mirror.step = Copy
    :: mirror.step == Open -> closed = false; mirror.step = Exited

    /* copy.c */
    :: mirror.step == Copy && !source_up -> restart(mirror)
    :: mirror.step == Copy && source_up ->
        knows_ttl = true;
        if
        :: mirror.mark.copying || (holds && key == Absent) ->
            save_mark(mirror, true, false, mark.own_ttl, CopyLease)
        :: else -> mirror.step = Settle
        fi
    :: mirror.step == CopyLease && !source_up -> restart(mirror)
    :: mirror.step == CopyLease && source_up -> grant(mirror); mirror.step = CopyKey
    :: mirror.step == CopyKey -> attach(mirror, Copied)
    :: mirror.step == Copied -> save_mark(mirror, false, false, mark.own_ttl, Settle)

    /* regrant.c */
    :: mirror.step == Settle ->
        if
        :: knows_ttl && lease != Absent && lease != TTL_FOR(mirror) ->
            was_copying = mirror.mark.copying;
            save_mark(mirror, true, !old_mirror, old_mirror && mark.own_ttl, ReadKeys)
        :: else -> mirror.step = Record
        fi
    :: mirror.step == ReadKeys ->
        has_key = key == Attached; mirror.step = (has_key -> Park : Revoke)
    :: mirror.step == Park ->
        if
        :: CURRENT(mirror) && key == Attached ->
            key = (MIRROR_HAS(PARKING) -> Parked : Permanent); mirror.step = Revoke
        :: else -> restart(mirror)
        fi
    :: mirror.step == Revoke ->
        if
        :: claimed || !MIRROR_HAS(REVOKE_IN_CLAIM) -> end_lease(); mirror.step = Grant
        :: else -> restart(mirror)
        fi
    :: mirror.step == Grant -> grant(mirror); mirror.step = (has_key -> Attach : EndBatch)
    :: mirror.step == Attach -> attach(mirror, EndBatch)
    :: mirror.step == EndBatch -> save_mark(mirror, was_copying, false, mark.own_ttl, Record)
    :: mirror.step == Record ->
        if
        :: mirror.mark.own_ttl == (mirror.stage != NONE) -> mirror.step = Idle
        :: else -> save_mark(mirror, mark.copying, false, mirror.stage != NONE, Idle)
        fi
    :: mirror.step == Idle && (!CURRENT(mirror) || (source_up && holds && key == Absent) ||
            (!claimed && (source_up || (knows_ttl && MIRROR_HAS(CLAIM_AGAIN))))) ->
        restart(mirror)
    fi
}

/* A failover waits beyond its timeout for a mirror that has begun. */
#define HAS_BEGUN (command.mark.listed || (command.mark.copying && mark_is_newer))
#define SETTLED   (claimed && !mark.copying && mark.own_ttl)

inline command_step() {
    if
    :: command.step == Start && (faults || timeout) ->
        read_state(command); failover = !source_up;
        undisturbed = !faults && knows_ttl && stage != DONE;
        compared = compared && stage == DONE;
        if
        :: failover && stage != DONE -> advance()
        :: else
        fi;
        command.step = (stage == DONE -> Open : Begin)
    :: command.step == Begin ->
        if
        :: failover && OLD_COMMAND && !claimed -> command.step = Promote
        :: NO_LOCKS && !failover && command.stage < FROZEN && holds -> restart(command)
        :: else -> set_stage(LEASES, (failover -> ReadMark : Await))
        fi

    /* With --source-lost. */
    :: command.step == ReadMark ->
        read_state(command); command.step = (stage == NONE -> Start : FindMirror)
    :: command.step == FindMirror && (!claimed || command.mark.own_ttl) -> command.step = Advance
    :: command.step == FindMirror && !CURRENT(command) -> command.step = ReadMark
    :: command.step == FindMirror && faults && !STEADY_MIRROR && !HAS_BEGUN ->
        command.step = Advance
    :: command.step == Advance ->
        if
        :: command.mark.copying && COMMAND_HAS(ADVANCE_AGAIN) -> advance()
        :: else
        fi;
        command.step = (command.mark.listed && COMMAND_HAS(RETURN_KEYS) -> Fence : Promote)
    :: unpark(command, Promote)

    /* Without it. */
    :: command.step == Await && source_up && SETTLED -> read_state(command); command.step = Freeze
    :: command.step == Freeze -> set_stage(FROZEN, Compare)
    :: command.step == Compare && source_up && (key == Attached || !holds) ->
        if
        :: NO_LOCKS && WITH(RECHECK_LOCKS) && holds -> restart(command)
        :: else -> compared = true; command.step = (OLD_COMMAND -> Promote : Confirm)
        fi
    :: command.step == Confirm && source_up && SETTLED ->
        read_state(command); command.step = Promote
    :: (command.step == Await || command.step == Compare || command.step == Confirm) &&
            (!source_up || !command.same_record) -> restart(command)

    :: command.step == Promote ->
        if
        :: COMMAND_HAS(GUARD_OPENING) &&
                (command.mark.copying -> !command.same_mark : mark.copying) -> restart(command)
        :: else -> set_stage(DONE, Open)
        fi;
        /* A planned cutover does not expire request IDs. */
        late_revocation = late_revocation && (failover || OVERTAKEN)
    :: command.step == Open ->
        closed = false; warned = !OLD_COMMAND && !command.mark.own_ttl; command.step = Exited
    fi
}

/* The request that the mirror was sending may still arrive. */
inline interrupt_mirror() {
    if
    :: mirror.step == Park && CURRENT(mirror) && !old_mirror -> late_parking = true
    :: mirror.step == Revoke && claimed -> late_revocation = true; overtaken = false
    :: true
    fi;
    restart(mirror)
}

inline fault() {
    if
    /* A lock that the target lacks at that moment is an unreplicated change. */
    :: !PLANNED && source_up -> source_up = false; holds = holds && key != Absent
    :: !STEADY_MIRROR && claimed -> end_claim()
    :: !STEADY_MIRROR && !(OLD_SUCCESSOR && old_mirror) && mirror.step != Exited ->
        interrupt_mirror();
        if
        :: true /* a timeout */
        :: knows_ttl = false; end_claim(); old_mirror = old_mirror || OLD_SUCCESSOR
        fi
    :: !STEADY_COMMAND && command.step != Exited ->
        if
        :: command.stage == LEASES && command.same_record && (!failover || !WITH(KEEP_RECORD)) ->
            late_deletion = true
        :: true /* a crash */
        fi;
        restart(command)
    /* Without the source, the holder's own deadline has passed too. */
    :: !STEADY_LEASE && lease == Original && !(source_up && compared) ->
        holds = holds && source_up; end_lease()
    /* Its claim can outlast the mirror, and the source keeps renewing the holder's lease. */
    :: MIRROR_STOPS && !stopped -> interrupt_mirror(); mirror.step = Exited; stopped = true
    :: stopped && lease != Absent -> end_lease()
    :: MIRROR_STOPS && source_up && (holds || stage < FROZEN) -> holds = !holds
    /* A lagging mirror copies the key after the holder has revoked its lease. */
    :: !STEADY_LEASE && !STEADY_MIRROR && source_up && holds && claimed && mirror.step == Idle &&
            CURRENT(mirror) ->
        holds = false; lease = Absent; key = (MIRROR_HAS(CLAIM_LEASE) -> OnClaim : Permanent)
    fi
}

inline deliver() {
    if
    :: late_parking -> late_parking = false; key = (key == Attached -> Parked : key)
    :: late_revocation && (!overtaken || OVERTAKEN || stage == DONE) ->
        late_revocation = false; end_lease()
    :: late_deletion -> late_deletion = false; store_stage(NONE)
    fi
}

inline renew_one() {
    if
    :: time_left == 1 && MIRROR_HAS(EXPIRY_ORDER) -> time_left = SHORT_TTL
    :: else -> other_leases_due--; time_left--
    fi;
    if
    :: time_left == 0 -> end_lease()
    :: else
    fi
}

inline check_promises() {
    PROMISE(EXCLUSIVE, closed || !holds || key == Attached);
    PROMISE(LEASED, stage != DONE || key != Permanent);
    if
    :: command.step == Exited ->
        PROMISE(OPEN, stage == DONE && !closed);
        PROMISE(TRUTHFUL, warned || key != Attached || lease == Original);
        PROMISE(RESTORED, !undisturbed || key != Attached || lease == Original)
    :: else
    fi
}

/* Clears what no later step reads, which makes equivalent states equal. */
inline forget() {
    overtaken = overtaken && late_revocation && !OVERTAKEN;
    mirror.same_mark = CURRENT(mirror);
    mirror.mark.listed = false;
    was_copying = was_copying && CURRENT(mirror) && mirror.step != Idle;
    has_key = has_key && (mirror.step == Park || mirror.step == Revoke || mirror.step == Grant);
    has_source = has_source && mirror.step != Start && mirror.step != Idle &&
                 mirror.step != Settle && mirror.step != Copy;
    failover = failover && command.step != Start;
    mark_is_newer = mark_is_newer && (mark.copying || command.mark.copying);
    if
    :: command.step == ReadMark || command.step == Await || command.step == Freeze ||
            command.step == Exited || (command.step == Begin && !OLD_COMMAND) ->
        command.mark.copying = false; command.mark.listed = false; command.mark.own_ttl = false;
        command.same_mark = false
    :: else
    fi
}

active proctype cutover() {
    c_code {
        SETTING(OLD_MIRROR); SETTING(OLD_COMMAND); SETTING(OLD_SUCCESSOR); SETTING(STEADY_MIRROR);
        SETTING(STEADY_COMMAND); SETTING(STEADY_LEASE); SETTING(PLANNED); SETTING(FAILOVER);
        SETTING(NO_REQUEST_IDS); SETTING(OVERTAKEN); SETTING(WITHOUT); SETTING(ONLY);
        SETTING(MIRROR_STOPS); SETTING(NO_LOCKS);
    };
    source_up = !FAILOVER; old_mirror = OLD_MIRROR;
    do
    :: atomic {
        if
        :: mirror_step()
        :: command_step()
        :: deliver()
        :: faults -> if :: fault() :: faults = false fi
        :: stage == DONE && source_up && !stopped && other_leases_due > 0 -> renew_one()
        :: timeout && command.step != Start -> PROMISE(FINISHED, command.step == Exited); break
        fi;
        d_step { check_promises(); forget() }
    }
    od
}
