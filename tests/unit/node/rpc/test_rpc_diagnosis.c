/* The Diagnosis service of a complete member. */
#include "diagnosis.pb-c.h"
#include "tests/unit/node/members.h"

#define NOTES "/kvd.v1.Diagnosis/Notes"

static void one(void)
{
    open_world(1);
    run_until_ready();
    connect_to(1);
}

TestSuite(rpc_diagnosis, .init = one, .fini = close_world);

Test(rpc_diagnosis, a_member_reports_its_start)
{
    const Kvd__V1__NotesRequest request = KVD__V1__NOTES_REQUEST__INIT;
    const Kvd__V1__NotesResponse *notes;

    cr_assert_eq(ask(NOTES, &request, &kvd__v1__notes_response__descriptor), GRPC_OK,
                 "%s", answer_text);
    notes = (const Kvd__V1__NotesResponse *)answer_reply;
    cr_assert_gt(notes->n_notes, 0);
    cr_expect_eq(notes->notes[0]->kind, KVD__V1__NOTE_KIND__NOTE_STARTED);
    cr_expect_str_eq(notes->notes[0]->text, KVD_VERSION);
    cr_expect_eq(notes->reach_ms, notes->notes[0]->at_ms);
}

/* The query arrives during a journal write, and waits. */
Test(rpc_diagnosis, stopping_during_a_query_leaks_nothing)
{
    const Kvd__V1__NotesRequest request = KVD__V1__NOTES_REQUEST__INIT;
    struct notes *notes = &members[1].node->self_notes.notes;

    run_ms(20000); /* all is written and synced */
    cr_assert(notes_idle(notes));
    connect_to(1);
    notes->busy = true;
    begin(NOTES, &request, &kvd__v1__notes_response__descriptor, 5000);
    run_ms(100);
    cr_assert_not(list_empty(&notes->asked));
    notes->busy = false;
    kill_member(1);
    start_member(1);
    run_until_ready();
}
