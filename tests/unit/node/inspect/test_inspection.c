#include "node/inspect/inspection.h"

#include <unistd.h>

#include "node/backup/data_copy.h"
#include "node/datadir/conversion.h"
#include "tests/unit/node/members.h"

static struct inspection *found;

static void set_up(void)
{
    open_world(3);
    run_until_ready();
    run_ms(1000);
}

static void tear_down(void)
{
    inspection_free(found);
    close_world();
}

TestSuite(inspection, .init = set_up, .fini = tear_down);

/* Runs a shell command in the first member's data directory. */
static bool shell(const char *command)
{
    char *line = mem_printf("cd %s && %s", members[1].config.data_dir, command);
    int rc = system(line); /* NOLINT(cert-env33-c) */

    free(line);
    return rc == 0;
}

static enum condition inspect(void)
{
    const struct config *config = &members[1].config;
    struct err why;

    inspection_free(found);
    found = inspection_new(disk_posix(), config->data_dir,
                           (struct inspection_hints){.config = config});
    return inspection_condition(found, config->data_dir, &why);
}

Test(inspection, each_fault_has_its_condition_and_no_file_changes)
{
    static const struct {
        const char *fault;
        enum condition condition;
    } cases[] = {
        {"true", CONDITION_INTACT},
        {"rm MEMBERS", CONDITION_INTACT},
        {"echo x | tee MEMBERS PEERS >PEER_STARTS", CONDITION_INTACT},
        {"rm state-*", CONDITION_REPLAYABLE},
        {"rm state-* MEMBERS", CONDITION_REPLAYABLE},
        {"rm state-* && seq 9999 >state-1.db", CONDITION_INCOMPLETE},
        {"rm vote", CONDITION_DAMAGED},
        {"rm -r log MEMBERS", CONDITION_DAMAGED},
        {"rm IDENTITY", CONDITION_DAMAGED},
        {"rm CURRENT", CONDITION_DAMAGED},
        {"rm STARTS && ln -s STARTS STARTS", CONDITION_UNUSABLE},
        {"echo stale >RETIRED", CONDITION_RETIRED},
    };

    kill_member(1);
    cr_assert(shell("cp -a . ../saved"));
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        cr_assert(shell("rm -r ./* && cp -a ../saved/. ."));
        cr_assert(shell(cases[i].fault));
        cr_assert(shell("ls -lR --full-time >../before"));

        cr_expect_eq(inspect(), cases[i].condition, "%s", cases[i].fault);
        cr_expect_eq(membership_voters(&found->members), 3, "%s", cases[i].fault);
        cr_expect(shell("ls -lR --full-time | cmp - ../before"), "%s", cases[i].fault);
    }
}

/* The damaged record has a sector of zeros, as an interrupted write would leave. */
Test(inspection, a_bad_last_record_is_damage_if_it_was_committed)
{
    char value[2048] = "last value";
    Etcdserverpb__PutRequest req = ETCDSERVERPB__PUT_REQUEST__INIT;

    req.key = (ProtobufCBinaryData){.data = (uint8_t *)"k", .len = 1};
    req.value = (ProtobufCBinaryData){.data = (uint8_t *)value, .len = sizeof(value)};
    connect_to(1);
    cr_assert_eq(ask("/etcdserverpb.KV/Put", &req, NULL), GRPC_OK);
    kill_member(1);
    cr_assert(shell("rm state-* && LC_ALL=C sed -i 's/last value/lost value/' log/*"));

    cr_assert_eq(inspect(), CONDITION_DAMAGED);
    cr_assert_not_null(strstr(found->log_err.text, "was committed"));

    cr_assert(shell("rm COMMITTED"));
    cr_assert_eq(inspect(), CONDITION_REPLAYABLE);
    cr_assert(found->log.torn);
}

Test(inspection, an_unknown_member_list_is_not_a_list_of_one)
{
    kill_member(1);
    cr_assert(shell("rm -r MEMBERS log state-*"));
    members[1].config.n_peers = 1;

    cr_expect_eq(inspect(), CONDITION_DAMAGED);
    members[1].config.n_peers = 3;
    cr_expect_eq(found->members.n, 0);
}

Test(inspection, a_member_that_has_received_nothing_is_unfilled)
{
    lose_disk(1);
    members[1].config.rejoin = true;
    start_joining(1);
    while (node_joins(members[1].node)) {
        cr_assert(sim_world_step(world, UINT64_MAX));
    }
    kill_member(1);

    cr_expect_eq(inspect(), CONDITION_UNFILLED);
}

/* The database of one member stands for one that a power cut took back to that time. */
Test(inspection, the_saved_list_extends_a_stale_database_if_the_log_is_damaged)
{
    char *saved = mem_printf("%s.MEMBERS", base_dir);
    char *restore = mem_printf("mv ../../../%s MEMBERS && rm vote", saved);
    char *save = mem_printf("cp MEMBERS ../../../%s", saved);

    cr_assert(shell(save));
    close_world();
    open_world(1);
    run_until_ready();
    run_ms(1000);
    kill_member(1);
    cr_assert(shell(restore));

    cr_expect_eq(inspect(), CONDITION_DAMAGED);
    cr_expect_geq(found->members.n, 3);
    free(saved);
    free(restore);
    free(save);
}

Test(inspection, a_start_deletes_an_interrupted_snapshot_or_rewrite)
{
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
    }
    cr_assert(shell("cp -a . ../behind"));
    for (uint32_t i = 1; i <= 3; i++) {
        start_member(i);
    }
    run_until_ready();
    run_ms(1000);
    kill_member(1);
    /* 5 and 6 are ahead of the log. 7 has no application ID, as in a partial rewrite. */
    cr_assert(
        shell("for n in 5 6; do for e in '' -wal; do test ! -e state-1.db$e || "
              "cp state-1.db$e ../behind/state-$n.db$e; done; done && "
              "cp state-1.db ../behind/state-7.db && rm -r ./* && mv ../behind/* . && "
              "head -c4 /dev/zero | dd of=state-7.db bs=1 seek=68 conv=notrunc "
              "status=none && touch state-5.db-unfinished"));

    start_member(1);

    cr_expect(shell("test ! -e state-5.db && test ! -e state-5.db-unfinished"));
    cr_expect(shell("test -e state-6.db"), "unmarked, so possibly the only copy");
    cr_expect(shell("test ! -e state-7.db"));
}

static void put_database_back(void)
{
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
    }
    cr_assert(shell("mkdir ../aside && mv state-* ../aside && rm COMMITTED"));
    start_member(1);
    kill_member(1);
    cr_assert(shell("mv ../aside/* ."));
}

Test(inspection, a_restore_reads_the_database_that_was_put_back)
{
    char *target = mem_printf("%s/copy.db", base_dir);
    struct data_copy copy;
    struct err err;

    put_database_back();
    inspect();

    cr_assert_eq(data_copy_make(&copy, members[1].config.data_dir, DATA_COPY_COMMITTED,
                                (struct apply_point){0}, target, &err),
                 0, "%s", err.text);
    cr_expect(found->is_put_back);
    cr_expect_eq(copy.about.index, found->database.applied_index);
    free(target);
}

Test(inspection, a_database_that_is_put_back_wins)
{
    put_database_back();

    cr_expect_eq(inspect(), CONDITION_INTACT);
    cr_expect(found->is_put_back);
    start_member(1);
    cr_expect_eq(kv_applied_index(members[1].node->kv), found->database.applied_index);
    cr_expect(shell("test -e state-1.db && test ! -e state-2.db"));
}

static struct disk_file *wal;
static bool is_wal_synced;
static int n_switches;

static int open_noting_wal(struct disk *disk, const char *path, int flags,
                           struct disk_file **out)
{
    int rc = disk_posix()->ops->open(disk, path, flags, out);

    wal = rc == 0 && strstr(path, "/state-1.db-wal") != NULL ? *out : NULL;
    return rc;
}

static int sync_noting_wal(struct disk_file *file)
{
    is_wal_synced |= file == wal;
    return disk_posix()->ops->sync(file);
}

static int rename_after_wal_sync(struct disk *disk, const char *from, const char *to)
{
    if (strstr(to, "/CURRENT") != NULL) {
        cr_expect(is_wal_synced);
        n_switches++;
    }
    return disk_posix()->ops->rename(disk, from, to);
}

/* The operator's copy may be only in the page cache. */
Test(inspection, the_wal_of_a_returning_database_is_synced_before_the_switch)
{
    put_database_back();
    cr_assert(shell("touch state-1.db-wal"));
    members[1].disk.ops.open = open_noting_wal;
    members[1].disk.ops.sync = sync_noting_wal;
    members[1].disk.ops.rename = rename_after_wal_sync;

    start_member(1);

    cr_expect_eq(n_switches, 1);
}

/* The second cluster has the same IDs, so only its timelines tell the two apart. */
Test(inspection, only_data_that_the_cluster_has_is_deleted)
{
    for (uint32_t i = 1; i <= 3; i++) {
        kill_member(i);
    }
    cr_assert(shell("cp -a . ../first && rm -r ./* ../m2 ../m3"));
    for (uint32_t i = 1; i <= 3; i++) {
        start_member(i);
    }
    run_until_ready();
    run_ms(1000);
    kill_member(1);
    cr_assert(shell("cp -a . ../own && mv ../own replaced-1 && mv ../first replaced-2 && "
                    "cp state-1.db state-5.db && cp replaced-2/state-1.db state-6.db"));

    start_member(1);
    run_until_ready();
    run_ms(1000);

    cr_expect(shell("test ! -e replaced-1 && test ! -e state-5.db"));
    cr_expect(shell("test -e replaced-diverged-2/vote && test -e state-6.db"));
}

Test(inspection, a_conversion_is_interrupted_between_the_new_id_and_its_last_entry)
{
    struct datadir dir = members[1].node->dir;
    struct err err;

    cr_assert_eq(conversion_begin(&dir, 9, &err), 0);
    cr_expect_not(conversion_was_interrupted(&dir, 1));

    cr_assert_eq(conversion_begin(&dir, 9, &err), 0);
    dir.identity.cluster_id++;
    cr_expect(conversion_was_interrupted(&dir, 1));
    cr_expect_not(conversion_was_interrupted(&dir, 9));
    cr_expect(shell("test ! -e CONVERTING"));
}
