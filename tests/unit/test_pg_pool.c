/* Unit tests of rm_pg_pool: which branch is finished first. There is no server; the pool's queue is emptied by
 * hand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "participant/postgresql/connection/rm_pg.h"

static struct {
    struct rm rm;
    uv_loop_t loop;
    char order[16]; /* of the branches that left the queue, a letter each */
} x;

static int set_up(void **state)
{
    (void)state;
    memset(&x, 0, sizeof x);
    uv_loop_init(&x.loop);
    x.rm.options.loop = &x.loop;
    uv_timer_init(&x.loop, &x.rm.kick);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    uv_close((uv_handle_t *)&x.rm.kick, NULL);
    uv_run(&x.loop, UV_RUN_DEFAULT);
    return uv_loop_close(&x.loop);
}

static void note(void *letter, const struct rm_answer *answer)
{
    (void)answer;
    strncat(x.order, letter, 1);
}

static void commit(char *letter, bool awaited)
{
    const struct rm_finish f = {
        .gid = letter, .by_application = !awaited, .proof = "xid=5", .awaited = awaited};

    rm_pg_commit(&x.rm, &f, note, letter);
}

static void take(unsigned n)
{
    while (n-- > 0) {
        struct pg_job *job = rm_pg_pool_take(&x.rm);

        assert_non_null(job);
        job->dropped(job, TX_EUNREACHABLE, "");
    }
}

/* However long a recovery's queue is, and in the order in which they came. */
static void test_what_an_application_awaits_goes_first(void **state)
{
    (void)state;
    commit("r", false);
    commit("s", false);
    commit("A", true);
    commit("B", true);
    take(1);
    commit("t", false);
    commit("C", true);
    take(2);
    commit("D", true);
    take(4);
    assert_string_equal(x.order, "ABCDrst");
    assert_null(rm_pg_pool_take(&x.rm));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_what_an_application_awaits_goes_first, set_up, tear_down),
    };

    return cmocka_run_group_tests_name("pg_pool", tests, NULL, NULL);
}
