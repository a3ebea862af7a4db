/* Unit tests of rm_mariadb_pool: which branch is finished first. There is no server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>
#include <utlist.h>

#include "participant/mariadb/connection/rm_mariadb_impl.h"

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
    static const struct txid id = {1, 2, 3, 4};
    char gid[GID_SIZE];
    const struct rm_finish f = {.gid = gid, .awaited = awaited};

    gid_format(&id, 1, gid);
    rm_mariadb_commit(&x.rm, &f, note, letter);
}

static void take(unsigned n)
{
    while (n-- > 0) {
        struct maria_job *job = x.rm.finishing;

        assert_non_null(job);
        DL_DELETE(x.rm.finishing, job);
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
    assert_null(x.rm.finishing);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_what_an_application_awaits_goes_first, set_up, tear_down),
    };

    return cmocka_run_group_tests_name("mariadb_pool", tests, NULL, NULL);
}
