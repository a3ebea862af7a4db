/* test_commit_pause: the leader pauses commits for restore points and snapshots. */
#include "coordinator/leader/pause/commit_pause.h"
#include "tests/lib/test.h"
#include "tests/unit/coordinator/staged_kit.h"

enum { NO_EVENT = -1 };

struct watched_pause {
    uint64_t id;
    int event;
    struct tx_error error;
};

static void on_event(void *arg, enum commit_pause_event event, const struct tx_error *e)
{
    struct watched_pause *w = arg;

    assert_true(w->event == NO_EVENT || w->event == PAUSE_READY);
    w->event = (int)event;
    if (e != NULL)
        w->error = *e;
}

/* A NULL `resource` pauses all resources. */
static void begin_pause(struct leader_kit *k, struct watched_pause *w, enum commit_pause_strength strength,
                        const char *resource)
{
    const struct commit_pause_request request = {strength, 0, resource != NULL, &resource, on_event, w};

    *w = (struct watched_pause){.event = NO_EVENT};
    assert_int_equal(commit_pause_begin(k->d, k->now, &request, &w->id, NULL), TX_OK);
}

static void expect_event(struct leader_kit *k, const struct watched_pause *w, int event)
{
    kit_turn(k);
    assert_int_equal(w->event, event);
}

static struct leader_kit *paused(struct watched_pause *w)
{
    struct leader_kit *k = kit_new(NULL);

    begin_pause(k, w, PAUSE_APPLIED, NULL);
    expect_event(k, w, PAUSE_READY);
    return k;
}

static uint32_t ask_commit(struct leader_kit *k, uint64_t sequence)
{
    return kit_decide(k, sequence, VERDICT_COMMIT, WAIT_DECIDED, kit_direct);
}

static void report_resolved(struct leader_kit *k, uint64_t sequence)
{
    (void)kit_ask(k, &(struct wire_message){WIRE_RESOLVED, .outcome = {kit_id(k, sequence)}});
}

TEST(test_commits_and_stages_wait_but_aborts_do_not)
{
    struct watched_pause w;
    struct leader_kit *k = paused(&w);
    uint32_t staging = stage(k), asked = ask_commit(k, 2);
    uint32_t aborted = kit_decide(k, 3, VERDICT_ABORT, WAIT_DECIDED, kit_direct);

    kit_pass(k, 500);
    kit_expect_silence(k, staging);
    kit_expect_silence(k, asked);
    kit_expect_decided(k, aborted, VERDICT_ABORT);
    commit_pause_release(k->d, w.id);
    expect_event(k, &w, PAUSE_CONFIRMED);
    kit_expect_decided(k, staging, VERDICT_STAGED);
    assert_false(kit_expect_decided(k, asked, VERDICT_COMMIT).report_at_once);
    kit_free(k);
}

TEST(test_earlier_proposals_are_applied_first)
{
    struct leader_kit *k = kit_new(NULL);
    struct watched_pause w;

    (void)ask_commit(k, 1);
    begin_pause(k, &w, PAUSE_APPLIED, NULL);
    kit_flush(k);
    kit_flush(k);
    assert_int_equal(w.event, NO_EVENT);
    expect_event(k, &w, PAUSE_READY);
    expect_record(k, VERDICT_COMMIT, ORIGIN_CLIENT);
    kit_free(k);
}

TEST(test_the_fence_hits_a_kept_commit)
{
    struct watched_pause w;
    struct leader_kit *k = paused(&w);

    (void)ask_commit(k, 1);
    (void)kit_beat(k, WIRE_CLOSE_SESSION, NULL, NULL);
    kit_turn(k);
    commit_pause_cancel(k->d, w.id);
    expect_event(k, &w, PAUSE_READY);
    assert_null(record_of(k));
    kit_free(k);
}

TEST(test_a_deposed_leader_confirms_nothing)
{
    for (int knows = 0; knows < 2; knows++) {
        struct watched_pause w;
        struct leader_kit *k = paused(&w);

        commit_pause_release(k->d, w.id);
        kit_flush(k);
        kit_flush(k);
        assert_int_equal(w.event, PAUSE_READY);
        if (knows)
            leader_set_role(k->d, k->now, KIT_WALL, false, 2);
        else
            leader_proposed(k->d, k->now, k->entries[0].proposal_id, false);
        kit_drop_entries(k);
        expect_event(k, &w, PAUSE_FAILED);
        assert_int_equal(w.error.code, TX_ENOTLEADER);
        kit_free(k);
    }
}

TEST(test_commits_get_half_of_the_time)
{
    struct watched_pause first, second, third;
    struct leader_kit *k = paused(&first);
    uint32_t asked = ask_commit(k, 1);

    begin_pause(k, &second, PAUSE_APPLIED, NULL);
    begin_pause(k, &third, PAUSE_APPLIED, NULL);
    kit_pass(k, PAUSE_DEFAULT_MS);
    assert_int_equal(first.error.code, TX_ETIMEOUT);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    kit_pass(k, PAUSE_DEFAULT_MS - 50);
    expect_event(k, &second, NO_EVENT);
    kit_pass(k, 50);
    expect_event(k, &third, PAUSE_READY);
    asked = ask_commit(k, 2);
    commit_pause_release(k->d, second.id);
    expect_event(k, &second, PAUSE_CONFIRMED);
    kit_expect_silence(k, asked);
    kit_free(k);
}

TEST(test_an_operators_commit_ends_the_pause)
{
    struct watched_pause w;
    struct leader_kit *k = paused(&w);
    const struct txid id = kit_id(k, 1);

    (void)kit_found(k, 1, 1, 10);
    assert_int_equal(leader_resolve(k->d, k->now, KIT_WALL, &id, VERDICT_COMMIT, kit_on_done, k, NULL), TX_OK);
    commit_pause_release(k->d, w.id);
    kit_flush(k);
    assert_int_equal(w.error.code, TX_EREFUSED);
    kit_free(k);
}

/* Transaction 1 was decided before the snapshot, 2 after it. */
static struct leader_kit *waiting_for_the_second(struct watched_pause *w)
{
    struct leader_kit *k = kit_new(NULL);
    uint32_t asked;

    (void)ask_commit(k, 1);
    kit_turn(k);
    begin_pause(k, w, PAUSE_FINISHED, "bank_b");
    kit_pass(k, 150);
    asked = ask_commit(k, 2);
    kit_turn(k);
    assert_true(kit_expect_decided(k, asked, VERDICT_COMMIT).report_at_once);
    (void)kit_beat(k, WIRE_HEARTBEAT, NULL, &(struct range){1, 1});
    expect_event(k, w, NO_EVENT);
    return k;
}

TEST(test_lazy_reports_pause_no_commits)
{
    struct watched_pause w;
    struct leader_kit *k = waiting_for_the_second(&w);

    report_resolved(k, 2);
    expect_event(k, &w, PAUSE_READY);
    kit_free(k);
}

TEST(test_agents_take_over_from_a_silent_client)
{
    struct watched_pause w;
    struct leader_kit *k = waiting_for_the_second(&w);
    uint32_t pull = kit_pull(k, NULL, 0);

    kit_pass(k, 100);
    kit_expect_work(k, pull, TASK_COMMIT, 2);
    (void)kit_report(k, 2, 2, REPORT_COMMITTED);
    expect_event(k, &w, PAUSE_READY);
    kit_free(k);
}

TEST(test_a_stuck_branch_concerns_only_its_resource)
{
    struct leader_kit *k = kit_new(NULL);
    struct watched_pause stuck, other;
    uint32_t asked;

    (void)ask_commit(k, 1);
    kit_turn(k);
    begin_pause(k, &stuck, PAUSE_FINISHED, "bank_b");
    begin_pause(k, &other, PAUSE_FINISHED, "bank_c");
    expect_event(k, &other, PAUSE_READY);
    asked = ask_commit(k, 2);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    kit_pass(k, PAUSE_BACKLOG_MS);
    assert_non_null(strstr(stuck.error.msg, "resource bank_b did not finish"));
    kit_free(k);
}

TEST(test_only_a_snapshot_lets_staged_ones_commit)
{
    struct leader_kit *k = kit_new(NULL);
    struct watched_pause point, snapshot;
    uint32_t asked;

    (void)stage(k);
    begin_pause(k, &point, PAUSE_APPLIED, NULL);
    begin_pause(k, &snapshot, PAUSE_FINISHED, NULL);
    expect_event(k, &point, PAUSE_READY);
    asked = commit(k);
    kit_turn(k);
    kit_expect_silence(k, asked);
    commit_pause_release(k->d, point.id);
    expect_event(k, &snapshot, NO_EVENT);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    finish(k, REPORT_COMMITTED);
    expect_event(k, &snapshot, PAUSE_READY);
    kit_free(k);
}

/* Clients */

/* A NULL `resource` ends the pause. */
static uint32_t ask_pause(struct leader_kit *k, uint64_t token, uint64_t index, const char *resource)
{
    uint32_t asked =
        kit_ask(k, &(struct wire_message){WIRE_PAUSE, .pause = {token, index, resource != NULL, &resource}});

    kit_turn(k);
    return asked;
}

static uint64_t expect_paused(struct leader_kit *k, uint32_t asked, int code)
{
    struct wire_message m = {0};

    assert_true(kit_answer(k, asked, &m));
    assert_int_equal(m.type, WIRE_PAUSED);
    assert_int_equal(m.paused.code, code);
    return m.paused.index;
}

TEST(test_duplicates_change_nothing)
{
    struct leader_kit *k = kit_new(NULL);
    uint64_t index = expect_paused(k, ask_pause(k, 7, 0, "bank_a"), TX_OK);
    uint32_t asked;

    assert_int_equal(expect_paused(k, ask_pause(k, 7, 0, "bank_a"), TX_OK), index);
    expect_paused(k, ask_pause(k, 7, index, NULL), TX_OK);
    expect_paused(k, ask_pause(k, 7, index, NULL), TX_OK);
    (void)ask_pause(k, 7, 0, "bank_a");
    asked = ask_commit(k, 1);
    kit_turn(k);
    kit_expect_decided(k, asked, VERDICT_COMMIT);
    kit_free(k);
}

TEST(test_a_broken_pause_is_not_confirmed)
{
    struct leader_kit *k = kit_new(NULL);
    uint64_t index = expect_paused(k, ask_pause(k, 7, 0, "bank_a"), TX_OK);

    kit_pass(k, PAUSE_DEFAULT_MS);
    expect_paused(k, ask_pause(k, 7, index, NULL), TX_ETIMEOUT);
    kit_fail_over(k);
    expect_paused(k, ask_pause(k, 7, index, NULL), TX_ENOTLEADER);
    expect_paused(k, ask_pause(k, 7, 0, "bank_a"), TX_OK); /* a late duplicate */
    expect_paused(k, ask_pause(k, 7, index, NULL), TX_ENOTLEADER);
    kit_free(k);
}

TEST(test_refusals)
{
    struct leader_kit *k = kit_new(&(struct leader_options){.snapshot_clients = "audit,reports"});
    struct watched_pause w;

    kit_as(k, 1, "shop");
    assert_non_null(
        strstr(kit_expect_error(k, ask_pause(k, 1, 0, "bank_a"), TX_EDENIED).text, "snapshot_clients"));
    kit_as(k, 2, "reports");
    kit_expect_error(k, ask_pause(k, 1, 0, "bank_x"), TX_ENOTFOUND);
    for (uint64_t token = 1; token <= PAUSE_LIMIT / 2; token++)
        (void)ask_pause(k, token, 0, "bank_a");
    kit_expect_error(k, ask_pause(k, PAUSE_LIMIT, 0, "bank_a"), TX_EBUSY);
    begin_pause(k, &w, PAUSE_APPLIED, NULL);
    assert_int_equal(commit_pause_begin(k->d, k->now,
                                        &(struct commit_pause_request){.limit_ms = PAUSE_MOST_MS + 1}, &w.id,
                                        NULL),
                     TX_EINVAL);
    kit_free(k);
}
