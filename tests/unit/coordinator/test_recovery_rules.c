/* Tests every combination of a discovered branch's facts against the condition for each action. */
#include "coordinator/leader/recovery/recovery_rules.h"
#include "tests/lib/test.h"

enum { COMBINATIONS = 128 * RECOVERY_WORK_COUNT };

static struct recovery_facts combine(unsigned status, unsigned i)
{
    return (struct recovery_facts){.status = (enum ledger_status)status,
                                   .work = (enum recovery_work)(i / 128),
                                   .is_given_up = i & 1,
                                   .is_forgotten = i & 2,
                                   .is_omitted = i & 4,
                                   .original_may_run = i & 8,
                                   .is_client_silent = i & 16,
                                   .log_may_be_old = i & 32,
                                   .is_in_broker = i & 64};
}

static void assert_action(const struct recovery_facts *f)
{
    struct recovery_step step = recovery_rules_apply(f);
    bool is_ours = f->status != STATUS_FOREIGN, is_automatic = is_ours && !f->is_given_up;
    bool is_decided = is_automatic && (f->status == STATUS_COMMIT || f->status == STATUS_ABORT);
    bool is_certain = is_decided && f->work != WORK_IS_FINISH && !f->is_forgotten;
    bool is_forgotten = is_decided && f->work != WORK_IS_FINISH && f->is_forgotten;
    bool is_open = is_automatic && f->status == STATUS_OPEN;
    bool is_undecided = is_open && f->work == WORK_IS_NONE && !f->log_may_be_old;
    bool is_aborted = is_certain && f->status == STATUS_ABORT && !f->original_may_run;
    bool is_deserted = f->is_client_silent && !f->original_may_run;
    const bool expected[] = {
        [RECOVERY_ASK_OPERATOR] = !is_automatic || (is_forgotten && f->is_in_broker),
        [RECOVERY_AWAIT_WITNESSES] = (is_open || is_aborted) && f->log_may_be_old,
        [RECOVERY_ABORT_IF_LATER] = is_automatic && f->status == STATUS_LOST,
        [RECOVERY_ABORT_IF_OLD] = is_undecided && !is_deserted,
        [RECOVERY_ABORT_SILENT] = is_undecided && is_deserted,
        [RECOVERY_COUNT_VOTE] = is_automatic && f->status == STATUS_STAGED && f->work == WORK_IS_VOTE,
        [RECOVERY_RESEND] = is_decided && f->work == WORK_IS_FINISH,
        [RECOVERY_CHECK_SERVER] = is_forgotten && !f->is_in_broker,
        [RECOVERY_COMMIT] = is_certain && f->status == STATUS_COMMIT && !f->is_omitted,
        [RECOVERY_ROLL_BACK] =
            f->status == STATUS_ABORT ? is_aborted && !f->log_may_be_old : is_certain && f->is_omitted,
    };

    assert_non_null(step.reason);
    for (unsigned action = RECOVERY_WAIT + 1; action < sizeof expected / sizeof *expected; action++) {
        if ((step.action == action) != expected[action])
            fail_msg("status %d, work %d: action %u is wrong: %s", f->status, f->work, action, step.reason);
    }
}

TEST(test_every_combination)
{
    static const enum ledger_status statuses[] = {STATUS_COMMIT, STATUS_ABORT,   STATUS_OPEN,
                                                  STATUS_STAGED, STATUS_FOREIGN, STATUS_LOST};

    for (unsigned i = 0; i < COMBINATIONS * (sizeof statuses / sizeof *statuses); i++) {
        struct recovery_facts f = combine(statuses[i / COMBINATIONS], i % COMBINATIONS);

        assert_action(&f);
    }
}

TEST(test_a_status_without_a_rule_waits)
{
    for (unsigned i = 0; i < 2 * COMBINATIONS; i++) {
        struct recovery_facts f =
            combine(i < COMBINATIONS ? STATUS_FORGOTTEN : STATUS_LOST + 1, i % COMBINATIONS);

        assert_int_equal(recovery_rules_apply(&f).action, RECOVERY_WAIT);
        assert_null(recovery_rules_apply(&f).reason);
    }
}
