#include <criterion/criterion.h>
#include <stdlib.h>

#include "cli/lib/lineage.h"
#include "rpc.pb-c.h"

struct cluster {
    struct position at;
    struct timelines timelines;
};

static uint64_t n_ids;

static void elect(struct cluster *c)
{
    c->timelines.items[c->timelines.n++] = (struct timeline){
        .id = ++n_ids, .term = ++c->at.term, .revision = c->at.revision};
    c->timelines.origin = c->timelines.items[0].id;
}

static void check(struct lineage *lineage, const struct cluster *c)
{
    struct position before = lineage->seen;

    cr_assert_eq(lineage_compare(lineage, c->at.cluster_id, &c->timelines), KINSHIP_SAME);
    lineage_adopt(lineage, &before, &c->at, &c->timelines);
}

Test(lineage, the_history_changes_exactly_when_a_restore_loses_what_the_client_saw)
{
    for (unsigned run = 0; run < 500; run++) {
        struct cluster live = {.at = {.cluster_id = 1}};
        struct lineage lineage = {0};
        struct cluster backup;
        unsigned seed = run;
        bool lost;

        elect(&live);
        check(&lineage, &live);
        backup = live;
        for (int step = 0; step < 20; step++) {
            int dice = rand_r(&seed) % 6;

            if (dice == 0) {
                elect(&live);
            } else if (dice == 1) {
                check(&lineage, &live);
            } else if (dice == 2) {
                backup = live;
            } else {
                live.at.revision++;
                cr_assert(lineage_observe(&lineage, &live.at));
            }
        }
        check(&lineage, &live);
        cr_assert_eq(lineage.history, 0, "seed %u", run);

        lost = backup.at.revision < live.at.revision || backup.at.term < live.at.term;
        backup.at.cluster_id += run % 2;
        elect(&backup);
        backup.at.revision += rand_r(&seed) % 40;
        check(&lineage, &backup);
        cr_assert_eq(lineage.history, lost || run % 2 == 1, "seed %u", run);
    }
}

Test(lineage, only_the_origin_decides_once_it_is_known)
{
    struct cluster own = {.at = {.cluster_id = 1}};
    struct cluster rebuilt = own;
    struct timelines none = {0};
    struct lineage lineage = {0};

    elect(&own);
    elect(&rebuilt);
    cr_assert(lineage_observe(&lineage, &own.at));
    cr_assert_eq(lineage_compare(&lineage, 1, &none), KINSHIP_SAME);
    cr_assert_eq(lineage_compare(&lineage, 2, &own.timelines), KINSHIP_UNPROVEN);

    check(&lineage, &own);

    cr_assert_eq(lineage_compare(&lineage, 2, &own.timelines), KINSHIP_SAME);
    cr_assert_eq(lineage_compare(&lineage, 1, &rebuilt.timelines), KINSHIP_UNRELATED);
    cr_assert_eq(lineage_compare(&lineage, 1, &none), KINSHIP_UNRELATED);
    cr_assert_eq(lineage_compare(&lineage, 1, NULL), KINSHIP_SAME);
    cr_assert_eq(lineage_compare(&lineage, 2, NULL), KINSHIP_UNPROVEN);
    cr_assert_not(lineage_observe(&lineage, &(struct position){.cluster_id = 2}));
}

Test(lineage, a_position_is_read_from_a_whole_header_only)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    Etcdserverpb__PutResponse response = ETCDSERVERPB__PUT_RESPONSE__INIT;
    struct position position = {0};
    uint8_t bytes[64];
    size_t len;

    header.cluster_id = UINT64_MAX - 1;
    header.member_id = 300;
    header.revision = INT64_MAX;
    header.raft_term = 9;
    response.header = &header;
    len = etcdserverpb__put_response__pack(&response, bytes);
    for (size_t cut = 0; cut < len; cut++) {
        position_read(&position, slice_of(bytes, cut));
    }
    position_read(&position, slice_str("\x0a\x08"
                                       "00ab-1-f")); /* a request ID */
    cr_assert_eq(position.cluster_id, 0);

    position_read(&position, slice_of(bytes, len));

    cr_assert_eq(position.cluster_id, UINT64_MAX - 1);
    cr_assert_eq(position.revision, INT64_MAX);
    cr_assert_eq(position.term, 9);
}
