/* Decodes the examples of docs/internals/formats.md with the code that reads real data.
 * Each expected value is read from the example at the offset and size that the page's
 * table gives, so a wrong table fails as well as a wrong example. */
/* NOLINTNEXTLINE(bugprone-suspicious-include): record_at is static */
#include "kv/lease/lease_store.c"

#include <criterion/criterion.h>
#include <ctype.h>

#include "node/datadir/commit_mark.h"
#include "node/datadir/current.h"
#include "peer.pb-c.h"
#include "raftlog/disk/record.h"
#include "raftlog/disk/segment.h"
#include "raftlog/disk/vote.h"
#include "raftlog/link.h"
#include "raftlog/member.h"
#include "tests/sim/world/sim_disk.h"
#include "tests/unit/kv/fixture.h"

#define PAGE       "docs/internals/formats.md"
#define FENCE      "```text\n"
#define FIELDS_MAX 16

struct field {
    size_t offset;
    size_t size;
    char name[128];
    char value[64]; /* the column Example */
};

struct example {
    uint8_t bytes[VOTE_SLOT_SIZE]; /* zeros after len */
    size_t len;
    struct field fields[FIELDS_MAX];
    size_t n_fields;
};

static char page[64 * KIB];
static struct sim_disk *sim;
static struct env env;
static struct err err;

static void set_up(void)
{
    FILE *file = fopen(PAGE, "r");

    cr_assert_not_null(file, "run this test from the root of the repository");
    cr_assert_lt(fread(page, 1, sizeof(page), file), sizeof(page));
    cr_assert_eq(fclose(file), 0);
    sim = sim_disk_new(1);
    env.disk = sim_disk_as_disk(sim);
    cr_assert_eq(env.disk->ops->mkdir(env.disk, "/d"), 0);
}

static void tear_down(void)
{
    sim_disk_free(sim);
}

TestSuite(documented_formats, .init = set_up, .fini = tear_down);

/* ---- reading the page ---- */

/* Returns what follows the first `text` in the section with this heading. */
static const char *after(const char *heading, const char *text)
{
    char line[64];
    const char *section;
    const char *next;
    const char *found;

    (void)snprintf(line, sizeof(line), "# %s\n", heading);
    section = strstr(page, line);
    cr_assert_not_null(section, PAGE " has no heading %s", heading);
    next = strstr(section, "\n#");
    found = strstr(section, text);
    cr_assert(found != NULL && (next == NULL || found < next), "%s lacks %s", heading,
              text);
    return found + strlen(text);
}

static struct slice block_of(const char *heading)
{
    const char *block = after(heading, FENCE);

    return slice_of(block, strcspn(block, "`"));
}

/* Each line is a decimal offset, a colon, and bytes in hexadecimal. */
static void read_bytes(struct example *example, const char *heading)
{
    for (const char *at = after(heading, FENCE); *at != '`'; at++) {
        char *end;

        cr_assert_eq(strtoul(at, &end, 10), example->len, "%s: wrong offset", heading);
        for (at = end + 1; *at != '\n'; at = end) {
            cr_assert_lt(example->len, sizeof(example->bytes));
            example->bytes[example->len++] = (uint8_t)strtoul(at, &end, 16);
            cr_assert_neq(end, at, "%s: not hexadecimal: %.8s", heading, at);
        }
    }
}

static void read_fields(struct example *example, const char *heading)
{
    const char *row = after(heading, "| --- | --- | --- | --- |\n");

    for (; *row == '|'; row = strchr(row, '\n') + 1) {
        struct field *field;
        char *end;

        cr_assert_lt(example->n_fields, FIELDS_MAX);
        field = &example->fields[example->n_fields++];
        field->offset = strtoul(row + 1, &end, 10);
        field->size = strtoul(end + 2, &end, 10);
        cr_assert_eq(sscanf(end, " | %127[^|]| %63[^|]", field->name, field->value), 2);
    }
}

static uint64_t number_at(const struct example *example, const struct field *field)
{
    uint64_t number = 0;

    cr_assert_leq(field->size, sizeof(number), "%s is too long", field->name);
    for (size_t i = field->size; i-- > 0;) {
        number = number << 8 | example->bytes[field->offset + i];
    }
    return number;
}

/* The table must cover the bytes, and show the numbers and strings that they contain. */
static struct example example_of(const char *heading)
{
    struct example example = {0};
    size_t offset = 0;

    read_bytes(&example, heading);
    read_fields(&example, heading);
    for (size_t i = 0; i < example.n_fields; i++) {
        const struct field *field = &example.fields[i];
        char quoted[sizeof(field->value)];

        cr_assert_eq(field->offset, offset, "%s: offset of %s", heading, field->name);
        offset += field->size;
        cr_assert_leq(offset, example.len, "%s: size of %s", heading, field->name);
        (void)snprintf(quoted, sizeof(quoted), "`%.*s` ", (int)field->size,
                       (const char *)example.bytes + field->offset);
        if (isdigit((unsigned char)field->value[0])) {
            cr_assert_eq(strtoull(field->value, NULL, 0), number_at(&example, field),
                         "%s: value of %s", heading, field->name);
        } else if (field->value[0] == '`') {
            cr_assert_str_eq(field->value, quoted);
        }
    }
    cr_assert_eq(offset, example.len, "%s: the table is too short", heading);
    return example;
}

/* The first field whose description begins with `name`. */
static const struct field *field_of(const struct example *example, const char *name)
{
    size_t i = 0;

    while (i < example->n_fields &&
           strncmp(example->fields[i].name, name, strlen(name)) != 0) {
        i++;
    }
    cr_assert_lt(i, example->n_fields, "the table has no field %s", name);
    return &example->fields[i];
}

static uint64_t number_of(const struct example *example, const char *name)
{
    return number_at(example, field_of(example, name));
}

static bool has_bytes(const struct example *example, const char *name, const void *bytes,
                      size_t len)
{
    const struct field *field = field_of(example, name);

    return field->size == len && memcmp(example->bytes + field->offset, bytes, len) == 0;
}

static uint64_t number_after(const char *heading, const char *text, int base)
{
    return strtoull(after(heading, text), NULL, base);
}

static void write_file(const char *path, struct slice bytes, uint64_t offset)
{
    struct disk_file *file;

    cr_assert_eq(env.disk->ops->open(env.disk, path, DISK_CREATE, &file), 0);
    cr_assert_eq(disk_write_all(env.disk, file, bytes.ptr, bytes.len, offset), 0);
    env.disk->ops->close(file);
}

/* ---- the Raft log ---- */

Test(documented_formats, the_segment_header_decodes)
{
    struct example example = example_of("Segment header");
    struct segment_header header;

    cr_assert(segment_decode_header(example.bytes, &header));

    cr_expect_eq(example.len, SEGMENT_HEADER_SIZE);
    cr_expect_eq(number_of(&example, "Format"), SEGMENT_FORMAT);
    cr_expect_eq(header.salt, number_of(&example, "Salt"));
    cr_expect_eq(header.first, number_of(&example, "First index"));
    cr_expect_eq(header.after_anchor, number_of(&example, "Flags"));
}

Test(documented_formats, the_record_decodes_with_the_salt_of_the_header)
{
    struct example header = example_of("Segment header");
    struct example commands = example_of("Commands");
    struct example example = example_of("Record");
    struct raftlog_entry entry;
    uint32_t place;

    cr_assert(record_decode(example.bytes, example.len,
                            (uint32_t)number_of(&header, "Salt"), &entry, &place));

    cr_expect_eq(example.len, record_size(entry.payload.len));
    cr_expect_eq(entry.payload.len, number_of(&example, "Payload length"));
    cr_expect_eq(entry.index, number_of(&example, "Index"));
    cr_expect_eq(entry.term, number_of(&example, "Term"));
    cr_expect_eq(entry.cluster_ms, number_of(&example, "Cluster time"));
    cr_expect_eq((uint64_t)entry.wall_ms, number_of(&example, "Wall clock"));
    cr_expect_eq(entry.type, number_of(&example, "Type"));
    cr_expect_eq(entry.type, RAFTLOG_COMMAND);
    cr_expect_eq(place, number_of(&example, "Position"));
    cr_expect(has_bytes(&example, "Payload,", entry.payload.ptr, entry.payload.len));
    cr_expect(has_bytes(&example, "Payload,", commands.bytes, commands.len));
}

static void check_command(void *owner, const Kvd__Command__Command *command,
                          enum api_status status, ProtobufCMessage *response)
{
    const struct example *example = owner;
    const Etcdserverpb__PutRequest *put = command->put;

    cr_assert_eq(command->request_case, KVD__COMMAND__COMMAND__REQUEST_PUT);
    cr_expect_eq(status, API_OK);
    cr_expect_eq(command->origin, number_of(example, "Origin"));
    cr_expect_eq(command->epoch, number_of(example, "Epoch"));
    cr_expect_eq(command->sequence, number_of(example, "Sequence"));
    cr_expect(has_bytes(example, "Key", put->key.data, put->key.len));
    cr_expect(has_bytes(example, "Value", put->value.data, put->value.len));
}

Test(documented_formats, the_state_machine_applies_the_commands)
{
    struct example example = example_of("Commands");
    const struct kv_entry entry = {
        .index = 1, .term = 1, .payload = slice_of(example.bytes, example.len)};
    const struct kv_waiters waiters = {.applied = check_command, .owner = &example};
    struct fixture fx;

    fixture_open(&fx);

    kv_begin(fx.kv);
    cr_assert(kv_apply(fx.kv, &entry, &waiters));
    kv_commit(fx.kv);

    cr_expect_eq(kv_revision(fx.kv), 2, "%s", fx.fatal);
    fixture_close(&fx);
}

Test(documented_formats, the_raft_configuration_decodes_and_is_what_kvd_writes)
{
    struct example example = example_of("Raft configuration");
    const struct raftlog_voter voter = {number_of(&example, "Member ID")};
    struct buf written = BUF_INIT(LIMIT_ANCHOR_CONFIG);
    struct raft_configuration decoded;

    cr_assert(member_decode(slice_of(example.bytes, example.len), &decoded));
    raftlog_encode_voters(&voter, 1, &written);

    cr_assert_eq(decoded.n, number_of(&example, "Number of members"));
    cr_expect_eq(decoded.servers[0].id, voter.id);
    cr_expect_eq((uint64_t)decoded.servers[0].role, number_of(&example, "Role"));
    cr_expect(has_bytes(&example, "Address", decoded.servers[0].address,
                        strlen(decoded.servers[0].address) + 1));
    cr_assert_eq(buf_len(&written), example.len);
    cr_expect_arr_eq(buf_slice(&written).ptr, example.bytes,
                     field_of(&example, "Padding")->offset);
    buf_close(&written);
    raft_configuration_close(&decoded);
}

/* ---- the small files ---- */

Test(documented_formats, the_vote_slot_loads)
{
    struct example configuration = example_of("Raft configuration");
    struct example example = example_of("Vote file");
    struct vote vote;
    const struct vote_state *state = &vote.state;
    bool found;

    write_file("/d/vote", slice_of(example.bytes, VOTE_SLOT_SIZE), VOTE_SLOT_SIZE);

    cr_assert_eq(vote_load(&vote, &env, "/d", &found, &err), 0, "%s", err.text);

    cr_expect_eq(number_of(&example, "Format"), VOTE_FORMAT);
    cr_expect_eq(vote.sequence, number_of(&example, "Sequence"));
    cr_expect_eq(state->term, number_of(&example, "Term"));
    cr_expect_eq(state->vote, number_of(&example, "Vote"));
    cr_expect_eq(state->anchor_index, number_of(&example, "Anchor index"));
    cr_expect_eq(state->anchor_term, number_of(&example, "Anchor term"));
    cr_expect_eq(state->config_index, number_of(&example, "Configuration index"));
    cr_expect_eq(state->config_len, number_of(&example, "Configuration length"));
    cr_expect(has_bytes(&example, "Raft", state->config, state->config_len));
    cr_expect(has_bytes(&example, "Raft", configuration.bytes, configuration.len));
    vote_close(&vote);
}

Test(documented_formats, the_identity_loads)
{
    struct identity identity;

    write_file("/d/IDENTITY", block_of("IDENTITY"), 0);

    cr_assert_eq(identity_load(&identity, env.disk, "/d", &err), 0, "%s", err.text);

    cr_expect_eq(number_after("IDENTITY", "kvd-identity ", 10), IDENTITY_FORMAT);
    cr_expect_eq(identity.cluster_id, number_after("IDENTITY", "\ncluster ", 16));
    cr_expect_eq(identity.member_id, number_after("IDENTITY", "\nmember ", 16));
    cr_expect_eq(identity.store_id, number_after("IDENTITY", "\nstore ", 16));
    cr_expect(identity.complete);
}

Test(documented_formats, current_loads)
{
    char *term;
    uint64_t index = strtoull(after("CURRENT", "\nseed "), &term, 10);
    struct current current;

    write_file("/d/CURRENT", block_of("CURRENT"), 0);

    cr_assert_eq(current_load(&current, env.disk, "/d", &err), 0, "%s", err.text);

    cr_expect_eq(current.number, number_after("CURRENT", "\nstate-", 10));
    cr_expect_eq(current.seed_index, index);
    cr_expect_eq(current.seed_term, strtoull(term, NULL, 10));
    cr_expect(current.sealed);
}

Test(documented_formats, the_commit_mark_loads_with_the_identity)
{
    struct example example = example_of("COMMITTED");
    uint64_t index;
    uint64_t term;

    write_file("/d/IDENTITY", block_of("IDENTITY"), 0);
    write_file("/d/COMMITTED", slice_of(example.bytes, example.len), 0);

    cr_assert(commit_mark_read(env.disk, "/d", &index, &term));

    cr_expect_eq(index, number_of(&example, "Index"));
    cr_expect_eq(term, number_of(&example, "Term"));
}

/* ---- the database ---- */

Test(documented_formats, the_lease_record_decodes)
{
    struct example example = example_of("Lease record");

    struct lease lease = record_at(slice_of(example.bytes, example.len), 0);

    cr_expect_eq(example.len, RECORD_BYTES);
    cr_expect_eq((uint64_t)lease.id, number_of(&example, "Lease ID"));
    cr_expect_eq((uint64_t)lease.ttl, number_of(&example, "TTL"));
    cr_expect_eq(lease.deadline_ms, number_of(&example, "Deadline"));
}

Test(documented_formats, the_state_hash_is_that_of_the_documented_bytes)
{
    struct example example = example_of("State hash");
    const struct meta meta = {
        .version = (uint32_t)number_after("State hash", "At cluster version ", 10),
        .applied_index = number_of(&example, "Applied index"),
        .applied_term = number_of(&example, "Applied term"),
        .cluster_ms = number_of(&example, "Cluster time"),
        .revision = (int64_t)number_of(&example, "Revision"),
        .compact_revision = (int64_t)number_of(&example, "Compaction revision"),
        .seq = (int64_t)number_of(&example, "History rows"),
        .state_sum = number_of(&example, "State sum"),
        .lease_sum = number_of(&example, "Lease sum"),
        .auth_enabled = number_of(&example, "Auth enabled") != 0,
        .auth_revision = number_of(&example, "Auth revision"),
        .auth_sum = number_of(&example, "Auth sum"),
    };

    uint64_t hash = hash_state(&meta);

    cr_expect_eq(hash, number_after("State hash", "this example is ", 16));
    cr_expect_eq(hash, XXH3_64bits_withSeed(example.bytes, example.len, meta.version));
}

/* ---- the peer protocol ---- */

Test(documented_formats, the_frame_decodes)
{
    struct example example = example_of("Frame");
    struct buf in = BUF_INIT(LIMIT_PEER_FRAME);
    struct arena arena = {.max = MIB};
    const Kvd__Peer__TermProbe *probe;
    struct link_frame frame;

    cr_assert_eq(buf_append(&in, example.bytes, example.len), 0);

    cr_assert_eq(link_next(&in, &arena, &frame, &err), 1, "%s", err.text);

    cr_assert_eq(frame.type, LINK_TERM_PROBE);
    probe = (const Kvd__Peer__TermProbe *)frame.message;
    cr_expect_eq(buf_len(&in), 0);
    cr_expect_eq(frame.type, number_of(&example, "Type"));
    cr_expect_eq(number_of(&example, "Body length"), example.len - LINK_HEADER_SIZE);
    cr_expect_eq(probe->term, number_after("Frame", "with term ", 10));
    cr_expect_eq(probe->round, number_after("Frame", "and round ", 10));
    arena_close(&arena);
    buf_close(&in);
}
