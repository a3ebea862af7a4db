/* test_backup_waiting: what a node reports while its daily backup cannot begin. The test plays the clock and
 * the leader of a restored group. */
#include <string.h>

#include "coordinator/group/daily_backup.h"
#include "tests/lib/test.h"

enum { MINUTE_MS = 60000 };

static uv_loop_t loop;
static struct daily_backup backup;
static struct group_backup report;
static uint64_t now_ms;
static bool is_active;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)
__typeof__(uv_now) __wrap_uv_now;
__typeof__(replog_get_status) __wrap_replog_get_status;
__typeof__(leader_is_active) __wrap_leader_is_active;
__typeof__(leader_check_old_image) __wrap_leader_check_old_image;
__typeof__(leader_ledger) __wrap_leader_ledger;
__typeof__(ledger_awaits_confirmation) __wrap_ledger_awaits_confirmation;
__typeof__(group_set_own_backup) __wrap_group_set_own_backup;

uint64_t __wrap_uv_now(const uv_loop_t *)
{
    return now_ms;
}

void __wrap_replog_get_status(const struct replog *, struct replog_status *out)
{
    *out = (struct replog_status){.role = REPLOG_LEADER};
}

bool __wrap_leader_is_active(const struct leader *)
{
    return is_active;
}

int __wrap_leader_check_old_image(const struct leader *, struct tx_error *)
{
    return TX_OK;
}

const struct ledger *__wrap_leader_ledger(const struct leader *)
{
    return NULL;
}

bool __wrap_ledger_awaits_confirmation(const struct ledger *)
{
    return true;
}

void __wrap_group_set_own_backup(struct group *, const struct group_backup *state)
{
    report = *state;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* Runs the timer once, and returns the reported error. */
static const char *tick_after(uint64_t minutes)
{
    now_ms += minutes * MINUTE_MS;
    uv_run(&loop, UV_RUN_ONCE);
    return report.error;
}

TEST(test_a_long_wait_is_a_failure_unless_only_the_confirmation_is_missing)
{
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(daily_backup_init(&backup, "unused", NULL, NULL), TX_OK);
    daily_backup_start(&backup, &loop, (struct group *)&report, NULL, NULL);
    assert_string_equal(tick_after(60), "");
    assert_string_equal(tick_after(4), "");
    assert_non_null(strstr(tick_after(1), "has not caught up with a leader"));
    is_active = true;
    assert_string_equal(tick_after(1), "");
    assert_string_equal(tick_after(60), "");
    is_active = false;
    assert_string_equal(tick_after(1), "");
    daily_backup_stop(&backup);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
}
