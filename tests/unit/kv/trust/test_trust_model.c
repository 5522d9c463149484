/* Random commands against a model of the trust state. The model predicts whether each
 * command succeeds, and the store must equal it after every step. */
#include "tests/unit/kv/draw.h"
#include "tests/unit/kv/trust/trusts.h"

#define ROUNDS      12
#define STEPS       500
#define KEYS        96
#define INVITATIONS 24

enum holder { FREE, USER, MEMBER, REMOVED };

struct model_key {
    enum holder holder;
    const char *user;
    int owner;
    uint64_t member;
    int progress;
};

struct model_invitation {
    const char *user; /* NULL: it does not exist */
    uint64_t replace;
    int64_t expires_ms;
    int used_by;
    int creator;
};

static struct model {
    struct model_key keys[KEYS];
    struct model_invitation invitations[INVITATIONS];
    uint64_t members[LIMIT_MEMBERS];
    size_t n_members;
    uint64_t last_member;
    int phase;
    int ca;
    int next_ca;
    int last_ca;
    bool exposed;
    bool next_exposed;
    bool has_ann;
    int client;    /* the key of the step's connection */
    bool unlisted; /* the step has unlisted a key */
} m;

static int n_rotations;
static int n_joins;

/* ---- the model ---- */

static bool is_listed(int key)
{
    return m.keys[key].holder == USER || m.keys[key].holder == MEMBER;
}

static bool is_admitted(void)
{
    return m.client == 0 || is_listed(m.client);
}

static bool is_member(uint64_t id)
{
    for (size_t i = 0; i < m.n_members; i++) {
        if (m.members[i] == id) {
            return true;
        }
    }
    return false;
}

static int key_of(uint64_t id)
{
    for (int key = 1; key < KEYS; key++) {
        if (m.keys[key].holder == MEMBER && m.keys[key].member == id) {
            return key;
        }
    }
    return 0;
}

static void unlist(int key)
{
    bool was_member = m.keys[key].holder == MEMBER;

    m.keys[key] = (struct model_key){.holder = was_member ? REMOVED : FREE};
    m.unlisted = true;
    m.exposed |= was_member;
    m.next_exposed |= was_member && m.phase != PHASE_STABLE;
    for (int other = 1; other < KEYS; other++) {
        if (m.keys[other].owner == key) {
            unlist(other);
        }
    }
    for (int i = 1; i < INVITATIONS; i++) {
        if (m.invitations[i].creator == key && m.invitations[i].used_by == 0) {
            m.invitations[i] = (struct model_invitation){0};
        }
    }
}

static void drop_member(uint64_t id)
{
    if (key_of(id) != 0) {
        unlist(key_of(id));
    }
    for (size_t i = 0; i < m.n_members; i++) {
        if (m.members[i] == id) {
            m.members[i] = m.members[--m.n_members];
        }
    }
}

static int count_below(enum holder holder, int progress)
{
    int n = 0;

    for (int key = 1; key < KEYS; key++) {
        n += m.keys[key].holder == holder && m.keys[key].progress < progress;
    }
    return n;
}

static int count_keys(enum holder holder)
{
    return count_below(holder, PROGRESS_PRESENTS + 1);
}

static void reset_progress(void)
{
    for (int key = 1; key < KEYS; key++) {
        m.keys[key].progress = PROGRESS_NONE;
    }
}

static void advance_phase(void)
{
    if (m.phase == PHASE_DISTRIBUTING && count_below(MEMBER, PROGRESS_TRUSTS) == 0) {
        m.phase = PHASE_USERS;
    } else if (m.phase == PHASE_MEMBERS && count_below(MEMBER, PROGRESS_PRESENTS) == 0) {
        m.phase = PHASE_STABLE;
        m.ca = m.next_ca;
        m.exposed = m.next_exposed;
        m.next_ca = 0;
        m.next_exposed = false;
        reset_progress();
        n_rotations++;
    }
}

static void list_user(int key, const char *user, int owner)
{
    m.keys[key] = (struct model_key){
        .holder = USER,
        .user = user,
        .owner = owner,
        .progress = m.phase >= PHASE_USERS ? PROGRESS_PRESENTS : PROGRESS_NONE};
}

/* ---- steps ---- */

/* Usually a key with this holder. */
static int pick_key(enum holder holder)
{
    enum holder wanted = draw(5) == 0 ? (enum holder)draw(REMOVED + 1) : holder;
    int key = 1 + (int)draw(KEYS - 1);

    for (int tries = 200; tries > 0 && m.keys[key].holder != wanted; tries--) {
        key = 1 + (int)draw(KEYS - 1);
    }
    return key;
}

static bool is_open(const struct model_invitation *invitation, const char *user)
{
    return invitation->user != NULL && strcmp(invitation->user, user) == 0 &&
           invitation->used_by == 0 && fx.wall_ms < invitation->expires_ms;
}

static int pick_invitation(void)
{
    return 1 + (int)draw(INVITATIONS - 1);
}

/* Often an open invitation for this user. */
static int pick_invitation_for(const char *user)
{
    int id = pick_invitation();

    for (int tries = (int)draw(20); tries > 0 && !is_open(&m.invitations[id], user);
         tries--) {
        id = pick_invitation();
    }
    return id;
}

static uint64_t pick_member(void)
{
    return draw(8) == 0 ? 1 + draw(m.last_member) : m.members[draw(m.n_members)];
}

static bool expect_result(enum api_status status, bool succeeds)
{
    cr_assert_eq(status == API_OK, succeeds, "entry %" PRIu64 ": %s",
                 kv_applied_index(fx.kv), api_status_text(status));
    return succeeds;
}

static void step_invite(void)
{
    int id = pick_invitation();
    struct model_invitation *invitation = &m.invitations[id];
    const char *user = draw(2) == 0 ? "ann" : "";
    uint64_t replace = user[0] == '\0' && draw(2) == 0 ? pick_member() : 0;
    bool valid = user[0] != '\0' ? m.has_ann : replace == 0 || is_member(replace);

    if (invitation->user != NULL) {
        valid = strcmp(invitation->user, user) == 0 && invitation->replace == replace;
    }
    if (expect_result(invite(id, user, replace), is_admitted() && valid) &&
        invitation->user == NULL) {
        *invitation =
            (struct model_invitation){user, replace, fx.wall_ms + HOUR_MS, 0, m.client};
    }
}

static int pick_caller(const struct model_invitation *invitation)
{
    return invitation->used_by != 0 && draw(2) == 0 ? invitation->used_by
                                                    : pick_key(FREE);
}

static void step_login(void)
{
    int id = pick_invitation_for("ann");
    struct model_invitation *invitation = &m.invitations[id];
    int key = pick_caller(invitation);
    bool is_anns = m.keys[key].holder == USER && m.keys[key].owner == 0;
    bool first = is_open(invitation, "ann") && (m.keys[key].holder == FREE || is_anns);
    bool retry = invitation->used_by == key && invitation->user[0] != '\0' && is_anns;

    if (expect_result(enroll(id, key, key, NULL), first || retry) && first) {
        invitation->used_by = key;
        if (!is_anns) {
            list_user(key, "ann", 0);
        }
    }
}

static void step_join(void)
{
    int id = pick_invitation_for("");
    struct model_invitation *invitation = &m.invitations[id];
    int key = pick_caller(invitation);
    int admin = pick_key(invitation->used_by != 0 ? USER : FREE);
    uint64_t member = ++m.last_member;
    bool replaces = is_member(invitation->replace);
    bool first = is_open(invitation, "") && key != admin && m.keys[key].holder == FREE &&
                 m.keys[admin].holder == FREE &&
                 (replaces ? m.n_members > 1 : m.n_members < LIMIT_MEMBERS);
    bool retry = invitation->used_by == key && invitation->user[0] == '\0' &&
                 m.keys[key].holder == MEMBER && m.keys[admin].owner == key;

    if (!expect_result(enroll(id, key, admin, addition(member, member)),
                       first || retry) ||
        retry) {
        return;
    }
    n_joins++;
    invitation->used_by = key;
    drop_member(invitation->replace);
    m.members[m.n_members++] = member;
    m.keys[key] = (struct model_key){.holder = MEMBER,
                                     .user = "",
                                     .member = member,
                                     .progress = m.phase >= PHASE_USERS ? PROGRESS_TRUSTS
                                                                        : PROGRESS_NONE};
    list_user(admin, "root", key);
}

static void step_administrator(void)
{
    int key = pick_key(MEMBER);
    int admin = pick_key(FREE);
    bool replaces = m.keys[key].holder == MEMBER && m.keys[admin].holder == FREE;
    bool repeats =
        m.keys[admin].owner == key || (m.keys[key].holder == USER && key == admin);

    if (expect_result(enroll(0, key, admin, NULL), replaces || repeats) && replaces) {
        for (int old = 1; old < KEYS; old++) {
            if (m.keys[old].owner == key) {
                unlist(old);
            }
        }
        list_user(admin, "root", key);
    }
}

static void step_revoke(void)
{
    int key = draw(2) == 0 ? pick_key(USER) : 0;
    int id = key == 0 || draw(4) == 0 ? pick_invitation() : 0;

    if (expect_result(revoke_ids(key, id),
                      is_admitted() && (key == 0 || m.keys[key].holder == USER) &&
                          (id == 0 || m.invitations[id].user != NULL))) {
        m.invitations[id] = (struct model_invitation){0};
        if (key != 0) {
            unlist(key);
        }
    }
}

static void step_remove_member(void)
{
    uint64_t id = pick_member();

    if (key_of(id) != 0 && count_keys(MEMBER) <= 2) {
        return;
    }
    if (expect_result(remove_member(id),
                      is_admitted() && is_member(id) && m.n_members > 1)) {
        drop_member(id);
    }
}

static void renumber(size_t at, uint64_t id)
{
    if (key_of(m.members[at]) != 0) {
        m.keys[key_of(m.members[at])].member = id;
    }
    m.members[at] = id;
}

static void step_rejoin(void)
{
    size_t at = draw(m.n_members);

    expect_result(rejoin(m.members[at], ++m.last_member), true);
    for (size_t i = 0; i < ARRAY_LEN(m.invitations); i++) {
        if (m.invitations[i].replace == m.members[at] && m.invitations[i].used_by == 0) {
            m.invitations[i].replace = m.last_member;
        }
    }
    renumber(at, m.last_member);
}

static void step_move_member(void)
{
    const Kvd__Command__Member *moved = member_at(pick_member(), ++m.last_member);
    Kvd__Command__MemberUpdate update = KVD__COMMAND__MEMBER_UPDATE__INIT;
    Kvd__Command__Publish publish = KVD__COMMAND__PUBLISH__INIT;

    update.id = publish.member_id = moved->id;
    update.n_peer_urls = publish.n_peer_urls = 1;
    update.peer_urls = publish.peer_urls = moved->peer_urls;
    publish.name = moved->name;
    expect_result(draw(2) == 0 ? run_internal(COMMAND(MEMBER_UPDATE), &update)
                               : run_internal(COMMAND(PUBLISH), &publish),
                  is_member(moved->id));
}

static void step_user(void)
{
    if (!m.has_ann) {
        m.has_ann = expect_result(user_add(&fx, "ann", NULL), is_admitted());
        return;
    }
    if (draw(4) != 0 || !expect_result(user_delete(&fx, "ann"), is_admitted())) {
        return;
    }
    m.has_ann = false;
    for (int key = 1; key < KEYS; key++) {
        if (m.keys[key].holder == USER && m.keys[key].owner == 0) {
            unlist(key);
        }
    }
    for (int i = 1; i < INVITATIONS; i++) {
        if (m.invitations[i].user != NULL && m.invitations[i].user[0] != '\0') {
            m.invitations[i] = (struct model_invitation){0};
        }
    }
}

static void step_rotate(void)
{
    int next_ca = m.next_ca != 0 && draw(4) != 0 ? m.next_ca : ++m.last_ca;
    bool starts = next_ca != m.next_ca && m.phase <= PHASE_DISTRIBUTING;

    if (expect_result(rotate(m.ca, next_ca),
                      is_admitted() && (starts || next_ca == m.next_ca)) &&
        starts) {
        m.phase = PHASE_DISTRIBUTING;
        m.next_ca = next_ca;
        m.next_exposed = false;
        reset_progress();
    }
}

static int pick_ca(void)
{
    return m.next_ca != 0 && draw(8) != 0 ? m.next_ca
                                          : 1 + (int)draw((uint64_t)m.last_ca);
}

static void step_confirm(void)
{
    int key = pick_key(draw(4) == 0 ? USER : MEMBER);
    int ca = pick_ca();
    int progress = PROGRESS_TRUSTS + (int)draw(2);
    int issued_in = m.keys[key].holder == MEMBER ? PHASE_MEMBERS : PHASE_USERS;
    bool counts =
        ca == m.next_ca && (progress == PROGRESS_TRUSTS || m.phase >= issued_in);

    if (expect_result(confirm(key, ca, progress),
                      is_listed(key) && (counts || ca == m.ca)) &&
        counts && progress > m.keys[key].progress) {
        m.keys[key].progress = progress;
    }
}

static void step_finish(void)
{
    enum holder awaited = m.phase == PHASE_USERS ? USER : MEMBER;
    int needed = m.phase == PHASE_DISTRIBUTING ? PROGRESS_TRUSTS : PROGRESS_PRESENTS;
    int behind = count_below(awaited, needed);
    bool forced = draw(3) == 0;
    int ca = pick_ca();
    int skip[KEYS];
    size_t n = 0;
    bool ends;

    for (int key = 1; forced && key < KEYS; key++) {
        if (is_listed(key)) {
            skip[n++] = key;
        }
    }
    ends = ca == m.next_ca && (forced || behind == 0) &&
           (awaited == USER || 2 * (count_keys(MEMBER) - behind) > (int)m.n_members);
    if (!expect_result(finish(ca, skip, n),
                       is_admitted() &&
                           (ends || ca == m.ca ||
                            (ca == m.next_ca && m.phase == PHASE_MEMBERS && !forced))) ||
        !ends) {
        return;
    }
    for (int key = 1; awaited == MEMBER && key < KEYS; key++) {
        if (m.keys[key].holder == MEMBER && m.keys[key].progress < needed) {
            unlist(key);
        }
    }
    m.phase = awaited == USER ? PHASE_MEMBERS : m.phase;
}

/* The clock can also go back. */
static void step_time(void)
{
    fx.wall_ms += draw(6) == 0 ? TRUST_KEEP_MS : ((int64_t)draw(5) - 1) * HOUR_MS / 4;
    expect_result(run_put(&fx, put_new(&fx, "k", "v")), is_admitted());
    for (int i = 1; i < INVITATIONS; i++) {
        if (m.invitations[i].expires_ms + TRUST_KEEP_MS <= fx.wall_ms) {
            m.invitations[i] = (struct model_invitation){0};
        }
    }
}

static void step_restore(void)
{
    Kvd__Command__TrustFound *file = from_trust_file();
    Kvd__Command__Member *rows[LIMIT_MEMBERS];

    for (size_t i = 0; i < m.n_members; i++) {
        const char *name = kv_member(fx.kv, m.members[i])->name;

        rows[i] = member_at(++m.last_member, strtoull(name + 1, NULL, 10));
        renumber(i, m.last_member);
    }
    restore_as(rows, m.n_members);
    cr_assert_null(authority());
    expect_result(found(file), true);
    memset(m.invitations, 0, sizeof(m.invitations));
    reset_progress();
    for (int key = 1; m.phase >= PHASE_USERS && key < KEYS; key++) {
        m.keys[key].progress =
            m.keys[key].holder == MEMBER ? PROGRESS_TRUSTS : PROGRESS_NONE;
    }
}

/* Each of these recounts the state hash from the rows. */
static void step_storage(void)
{
    uint64_t hash = kv_state_hash(fx.kv);
    struct kv_contents contents;
    struct kv_copy copy;
    struct kv *other;

    copy_make(&fx, copy_path(&fx), &copy);
    cr_assert_eq(copy_open(&fx, copy_path(&fx), &other), 0, "%s", fx.err.text);
    cr_assert_eq(kv_state_hash(other), hash);
    kv_close(other);
    copy_remove(copy_path(&fx));
    cr_assert_eq(verify_file(&contents), 0, "%s", fx.err.text);
    cr_assert_eq(contents.hash, hash);
    fixture_reopen(&fx);
    cr_assert_eq(kv_state_hash(fx.kv), hash);
}

static const struct step {
    void (*run)(void);
    unsigned weight;
} steps[] = {
    {step_invite, 36},       {step_login, 24},      {step_join, 24},
    {step_administrator, 4}, {step_revoke, 14},     {step_remove_member, 6},
    {step_rejoin, 3},        {step_move_member, 4}, {step_user, 6},
    {step_rotate, 6},        {step_time, 8},        {step_confirm, 50},
    {step_finish, 13},       {step_restore, 1},     {step_storage, 1},
};

static void run_step(void)
{
    uint64_t left = draw(200); /* the sum of the weights */
    size_t i = 0;

    while (left >= steps[i].weight) {
        left -= steps[i++].weight;
    }
    m.unlisted = false;
    m.client = draw(3) == 0 ? 0 : pick_key(USER);
    use_key(m.client);
    steps[i].run();
    advance_phase();
}

/* ---- comparison ---- */

static void compare_keys(void)
{
    const Kvd__V1__PeerTrust *peers = kv_trust_peers(fx.kv, &fx.arena);
    Kvd__V1__ListedKey **keys;
    size_t n = kv_trust_keys(fx.kv, &fx.arena, &keys);

    cr_assert_eq(n, count_keys(USER) + count_keys(MEMBER));
    for (size_t i = 0; i < n; i++) {
        const Kvd__V1__ListedKey *key = keys[i];
        const struct model_key *model = &m.keys[number_of(key->id)];

        cr_assert(
            is_listed(number_of(key->id)) && listed(number_of(key->id)) == key &&
                (i == 0 || number_of(keys[i - 1]->id) < number_of(key->id)) &&
                strcmp(key->user, model->user) == 0 && key->member_id == model->member &&
                number_of(key->owner) == model->owner &&
                (int)key->progress == model->progress,
            "entry %" PRIu64 ", key %d", kv_applied_index(fx.kv), number_of(key->id));
    }
    cr_assert_eq(peers->n_removed_keys, count_keys(REMOVED));
    cr_assert(m.phase < PHASE_USERS || count_below(MEMBER, PROGRESS_TRUSTS) == 0);
}

static void compare_rest(void)
{
    const Kvd__V1__Authority *is = authority();
    const struct kv_member *members;

    cr_assert((int)is->phase == m.phase && number_of(is->ca) == m.ca &&
                  number_of(is->ca_id) == m.ca &&
                  number_of(is->next_ca_id) == m.next_ca && is->exposed == m.exposed &&
                  is->next_exposed == m.next_exposed,
              "entry %" PRIu64 ": phase %d, expected %d", kv_applied_index(fx.kv),
              is->phase, m.phase);
    cr_assert_eq(kv_members(fx.kv, &members), m.n_members);
    for (int i = 1; i < INVITATIONS; i++) {
        const Kvd__V1__Invitation *invitation = invited(i);

        cr_assert(m.invitations[i].user == NULL
                      ? invitation == NULL
                      : invitation != NULL &&
                            number_of(invitation->used_by) == m.invitations[i].used_by,
                  "entry %" PRIu64 ", invitation %d", kv_applied_index(fx.kv), i);
    }
}

/* What a generation identifies: the trust file without the keys' progress. */
static struct slice versioned_content(void)
{
    Kvd__V1__PeerTrust *peers = from_trust_file()->peers;
    uint8_t *bytes = zeroed(kvd__v1__peer_trust__get_packed_size(peers));

    for (size_t i = 0; i < peers->n_members; i++) {
        peers->members[i]->key->progress = PROGRESS_NONE;
    }
    return slice_of(bytes, kvd__v1__peer_trust__pack(peers, bytes));
}

static void run_round(void)
{
    m = (struct model){.members = {1, 2, 3},
                       .n_members = 3,
                       .last_member = 3,
                       .ca = 1,
                       .last_ca = 1,
                       .has_ann = true};
    for (int key = 1; key <= 3; key++) {
        m.keys[key] =
            (struct model_key){.holder = MEMBER, .user = "", .member = (uint64_t)key};
    }
    open_cluster(CLUSTER_VERSION_8);
    expect_result(found(founding(3)), true);
    for (int i = 0; i < STEPS; i++) {
        uint64_t generation = authority()->generation;
        uint64_t revocations = kv_trust_revocations(fx.kv);
        struct slice before = versioned_content();

        run_step();
        compare_keys();
        compare_rest();
        cr_assert(authority()->generation > generation ||
                  slice_eq(before, versioned_content()));
        cr_assert(!m.unlisted || kv_trust_revocations(fx.kv) != revocations);
    }
    for (int i = 0; i < 4; i++) {
        cr_assert(kv_rescan_step(fx.kv));
    }
    fixture_close(&fx);
}

Test(trust_model, the_store_follows_the_model)
{
    draw_seed();
    for (int round = 0; round < ROUNDS; round++) {
        run_round();
    }
    cr_expect_gt(n_rotations, 0);
    cr_expect_gt(n_joins, 0);
}
