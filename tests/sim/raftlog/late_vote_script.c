/* Only the vote requests that a step allows get through, and their answers. A rival wins
 * each term that the candidate must not win, so the checker finds a miscount as a second
 * leader. */
#include "tests/sim/raftlog/late_vote_script.h"

#include "tests/sim/raftlog/script_steps.h"

#define SETTLE_TIME (20 * SIM_MS) /* for a vote's sync and its answer */
#define BIT(number) (1u << (number))

enum part { CANDIDATE = 1, VOTER_A, VOTER_B, VOTER_C, RIVAL, N_PARTS };

static struct {
    uint32_t asker;
    unsigned pre_voters; /* as bits, those that hear its requests */
    unsigned voters;
    unsigned late; /* their grants are kept for deliver_late */
} allowed;

/* The last grant that each voter has sent to the candidate, by pre_vote. */
static Kvd__Peer__RequestVoteResult grants[N_PARTS][2];

static bool only_allowed_votes(const struct script *script, uint32_t from, uint32_t to,
                               const struct link_frame *frame)
{
    if (frame->type == LINK_REQUEST_VOTE) {
        const Kvd__Peer__RequestVote *req = (const void *)frame->message;

        return from == allowed.asker &&
               ((req->pre_vote ? allowed.pre_voters : allowed.voters) & BIT(to)) != 0;
    }
    if (frame->type == LINK_REQUEST_VOTE_RESULT) {
        const Kvd__Peer__RequestVoteResult *result = (const void *)frame->message;

        if (to == CANDIDATE && result->vote_granted) {
            grants[from][result->pre_vote] = *result;
            return (allowed.late & BIT(from)) == 0;
        }
        return true;
    }
    return false;
}

static void allow(uint32_t asker, unsigned pre_voters, unsigned voters, unsigned late)
{
    allowed.asker = asker;
    allowed.pre_voters = pre_voters;
    allowed.voters = voters;
    allowed.late = late;
}

static uint64_t term_of(struct script *script, uint32_t number)
{
    return log_of(script, number)->raft.current_term;
}

static bool leads(struct script *script, uint32_t number)
{
    return log_of(script, number)->role == RAFTLOG_LEADER;
}

/* Runs until the asker has entered the term and its voters have answered. The grants of
 * the late ones among them do not arrive. */
static void campaign(struct script *script, uint32_t asker, uint64_t term,
                     unsigned pre_voters, unsigned voters, unsigned late)
{
    for (uint64_t waited = 0; term_of(script, asker) < term && waited < PATIENCE;
         waited += SIM_MS / 10) {
        allow(asker, pre_voters, voters, 0);
        run_for(script, SIM_MS / 10);
    }
    allow(asker, 0, voters, late);
    run_for(script, SETTLE_TIME);
    allow(0, 0, 0, 0);
    fail_unless(script, term_of(script, asker) == term, "the election does not begin");
}

static void rival_wins(struct script *script, uint64_t term, unsigned voters)
{
    campaign(script, RIVAL, term, voters, voters, 0);
    fail_unless(script, leads(script, RIVAL), "the rival is not elected");
}

/* The candidate's election times out, and these voters grant its next pre-vote. */
static void time_out(struct script *script, unsigned pre_voters, unsigned late)
{
    const struct raft *raft = &log_of(script, CANDIDATE)->raft;

    allow(CANDIDATE, pre_voters, 0, late);
    run_for(script, 5 * (ELECTION_MS * SIM_MS));
    allow(0, 0, 0, 0);
    fail_unless(script,
                raft->state == RAFT_CANDIDATE && raft->candidate_state.in_pre_vote,
                "the candidate is not in a pre-vote");
}

static void deliver_late(struct script *script, uint32_t voter, bool pre_vote)
{
    Kvd__Peer__RequestVoteResult *grant = &grants[voter][pre_vote];
    struct link_frame frame = {.type = LINK_REQUEST_VOTE_RESULT, .message = &grant->base};

    fail_unless(script, grant->term == term_of(script, CANDIDATE) + pre_vote,
                "the voter has granted nothing in this term");
    if (script->group.failure[0] == '\0') {
        raftlog_receive(log_of(script, CANDIDATE), voter, &frame);
        raftlog_member_touched(member(script, CANDIDATE));
        run_for(script, SIM_MS);
    }
}

/* VOTER_B votes for the rival, and then grants the candidate's pre-vote. */
static void pre_vote_is_no_vote(struct script *script)
{
    uint64_t term = term_of(script, CANDIDATE) + 1;

    campaign(script, CANDIDATE, term, BIT(VOTER_B) | BIT(VOTER_C), BIT(VOTER_A),
             BIT(VOTER_A));
    rival_wins(script, term, BIT(VOTER_B) | BIT(VOTER_C));
    time_out(script, BIT(VOTER_B), 0);
    deliver_late(script, VOTER_A, false);
}

/* VOTER_A votes for the candidate, and in the next term for the rival. */
static void vote_ends_with_its_term(struct script *script)
{
    uint64_t term = term_of(script, CANDIDATE) + 1;
    unsigned pre_voters = BIT(VOTER_B) | BIT(VOTER_C);

    campaign(script, CANDIDATE, term, pre_voters, BIT(VOTER_A), 0);
    campaign(script, CANDIDATE, term + 1, pre_voters, BIT(VOTER_B), BIT(VOTER_B));
    rival_wins(script, term + 1, BIT(VOTER_A) | BIT(VOTER_C));
    time_out(script, 0, 0);
    deliver_late(script, VOTER_B, false);
}

/* A pre-vote for the next term arrives between the two votes. */
static void late_votes_elect(struct script *script)
{
    unsigned voters = BIT(VOTER_A) | BIT(VOTER_B) | BIT(VOTER_C);

    campaign(script, CANDIDATE, term_of(script, CANDIDATE) + 1, voters, voters, voters);
    time_out(script, BIT(VOTER_C), BIT(VOTER_C));
    deliver_late(script, VOTER_A, false);
    deliver_late(script, VOTER_C, true);
    deliver_late(script, VOTER_B, false);
    fail_unless(script, leads(script, CANDIDATE), "the late votes elect no leader");
}

/* The votes of the term that the candidate has led arrive once more. */
static void restart_ends_the_election(struct script *script)
{
    raftlog_member_kill(member(script, CANDIDATE), false);
    raftlog_member_start(member(script, CANDIDATE));
    time_out(script, 0, 0);
    for (uint32_t voter = VOTER_A; voter <= VOTER_C; voter++) {
        deliver_late(script, voter, false);
    }
}

void votes_arrive_late(struct script *script)
{
    script->rule = only_allowed_votes;
    pre_vote_is_no_vote(script);
    vote_ends_with_its_term(script);
    late_votes_elect(script);
    restart_ends_the_election(script);
    script->rule = NULL;
    await_leader(script);
}
