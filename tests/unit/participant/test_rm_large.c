/* Tests of how both database drivers limit the memory for rows. The test says how much memory is in use. */
#include <malloc.h>

#include "libtx/shared/util/memory.h"
#include "participant/postgresql/driver.h"
#include "participant/rm/branch.h"
#include "participant/rm/pool_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/participant/rm_kit.h"

enum { MIB = 1 << 20 };

static struct rm_kit k;
static size_t in_use;
static const char *next_rows;

struct mallinfo2 mallinfo2(void)
{
    return (struct mallinfo2){.hblkhd = in_use};
}

static uint64_t step_ns; /* how far the clock moves each time it is read */

uint64_t uv_hrtime(void)
{
    static uint64_t now_ns;

    return now_ns += step_ns;
}

static const char *answer_rows(const char *sql)
{
    return *sql == 'S' ? next_rows : *sql == 'D' ? "=DISCARD ALL" : "=0";
}

/* Whether the row counts as too large after libpq's socket has received `bytes` since the last result. */
static bool is_too_large(struct pg_conn *c, uint64_t bytes)
{
    rm_pg_result_limit_reset(c);
    c->read_bytes += bytes;
    return rm_pg_result_limit_row_too_large(c);
}

static bool fills(struct pg_conn *c, uint64_t bytes, size_t before, size_t after)
{
    in_use = before;
    is_too_large(c, bytes);
    in_use = after;
    return rm_pg_result_limit_fills_memory(c);
}

static void ignore_row(struct pg_operation *op, const PGresult *row)
{
    (void)op;
    (void)row;
}

TEST(test_postgresqls_limits)
{
    struct pg_operation op = {.row = ignore_row};
    struct rm_pool pool = {0};
    struct pg_conn c = {.base = {.fd = -1, .pool = &pool}, .op = &op, .in_flight = true};

    assert_false(is_too_large(&c, MIB) || c.has_large_buffer);
    assert_true(!is_too_large(&c, MIB + 1) && c.has_large_buffer);
    assert_false(is_too_large(&c, ROWS_LIMIT + MIB));
    assert_true(is_too_large(&c, ROWS_LIMIT + MIB + 1));
    assert_false(fills(&c, 4095, 0, MEMORY_MOST + 1));
    assert_false(fills(&c, 4096, MEMORY_MOST, MEMORY_MOST));
    assert_true(fills(&c, 4096, MEMORY_MOST, MEMORY_MOST + 1));
    assert_false(fills(&c, 4096, 0, (24 << 20) + 1));
    assert_true(fills(&c, 4096, 0, (24 << 20) + 2));
    rm_pg_result_limit_reset(&c);
    assert_false(rm_pg_result_limit_fills_memory(&c));
    op.row = NULL; /* the agent's own queries have no limit */
    assert_false(is_too_large(&c, ROWS_LIMIT + MIB + 1));
}

TEST(test_only_large_results_need_the_reserve)
{
    struct pg_operation op = {.row = ignore_row};
    struct rm_pool pool = {.in_reserve = &(struct rm_conn){0}};
    struct pg_conn c = {.base = {.fd = -1, .pool = &pool}, .op = &op, .in_flight = true};

    assert_false(fills(&c, 4096, MEMORY_SHARED - 2 * MIB, MEMORY_SHARED));
    assert_true(fills(&c, 4096, MEMORY_SHARED, MEMORY_SHARED + 2 * MIB)); /* a large row has begun */
    assert_false(fills(&c, MIB, MEMORY_SHARED, MEMORY_SHARED + 1));
    assert_true(fills(&c, 4096, MEMORY_SHARED, MEMORY_SHARED + 1)); /* smaller rows add up */
}

TEST(test_a_branch_keeps_no_large_buffer)
{
    static const char zeros[1 << 16];
    struct rm_branch_common c = {0};

    rm_branch_refuse_rows(&c, "of the last statement");
    for (int i = 1; i <= 2; i++) {
        rm_branch_expect_rows(&c, NULL, NULL);
        assert_null(c.refused);
        for (int part = 0; part < i; part++)
            buf_put_bytes(&c.cells, zeros, sizeof zeros - 1);
        rm_branch_answer_rows(&c, 0, NULL, false);
        assert_int_equal(c.cells.cap, i == 1 ? sizeof zeros : 0);
    }
    rm_branch_release(&c);
}

struct large_case {
    const char *rows;
    size_t in_use;
    const char *refusal; /* a part of the reason; NULL: the rows arrive */
    bool cancels, keeps_connection;
};

static void play(const struct kit_kind *kind, const struct large_case *c)
{
    struct rm_branch *w;

    kit_begin(&k, kind, 4, NULL);
    k.answer = answer_rows;
    next_rows = c->rows;
    in_use = c->in_use;
    w = kit_work(&k);
    assert_non_null(w);
    assert_int_equal(kit_exec(&k, w, "SELECT 1", false), TX_OK);
    kit_settle(&k);
    kit_assert_has(c->refusal == NULL ? k.log : k.text, c->refusal == NULL ? ", changed 0" : c->refusal);
    assert_int_equal(strstr(k.log, kind == &kit_pg ? "CANCEL -- 1" : "KILL QUERY 1") != NULL, c->cancels);
    if (strstr(k.log, ", lost") == NULL)
        kit_ops->abandon(w, kit_answered, &k);
    kit_settle(&k);
    assert_int_equal(db_mock_is_open(k.server, 1), c->keeps_connection);
    kit_end(&k);
    kit_ops->end(w);
}

TEST(test_large_rows)
{
    static const struct large_case cases[] = {
        {"(*40000)(*40000)", 0, NULL, false, true},
        {"(*1500000)", MEMORY_MOST, NULL, false, false},
        {"(*1500000)", MEMORY_MOST + 1, "too little memory", false, false},
        {"(*20000000)", 0, "a row is too large for one message", false, false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        play(&kit_pg, &cases[i]);
        play(&kit_mariadb, &cases[i]);
    }
}

TEST(test_many_rows)
{
    static char rows[2000 * sizeof "(*10000)"];
    const struct large_case many = {rows, 0, "the rows are too large for one message", true, false};
    char *end = rows;

    for (int i = 0; i < 2000; i++)
        end = stpcpy(end, "(*10000)");
    play(&kit_pg, &many);
    play(&kit_mariadb, &many);
    play(&kit_mariadb, &(struct large_case){end - 1600, MEMORY_MOST + 1, "too little memory", true, false});
}

/* Returns how many turns of the loop MariaDB's driver takes for five rows that arrive together. */
static unsigned count_turns(bool has_values, uint64_t row_ns)
{
    const struct rm_statement s = {.text = has_values ? "SELECT ?" : "SELECT 1",
                                   .n_values = has_values,
                                   .values = (const char *const[]){"1"}};
    struct rm_branch *w;
    unsigned turns = 0;

    kit_begin(&k, &kit_mariadb, 4, NULL);
    k.answer = answer_rows;
    next_rows = "(1)(2)(3)(4)(5)";
    /* A login takes any number of turns. */
    rm_pool_dial((struct rm_pool *)k.rm, RM_FOR_WORK, (struct dial){0});
    kit_settle(&k);
    w = kit_work(&k);
    step_ns = row_ns;
    assert_int_equal(kit_ops->exec(w, &s, kit_rows, &k, &k.e), TX_OK);
    for (; *k.cells == '\0' && turns < 1000; turns++) {
        uv_run(&k.loop, UV_RUN_NOWAIT);
        kit_fire();
    }
    step_ns = 0;
    kit_assert_has(k.cells, "1 2 3 4 5");
    kit_end(&k);
    kit_ops->end(w);
    return turns;
}

TEST(test_the_loop_runs_between_slow_rows)
{
    assert_int_equal(count_turns(false, 1000000000), count_turns(false, 0) + 5);
    assert_int_equal(count_turns(true, 1000000000), count_turns(true, 0) + 5);
}

static struct rm_branch *read_large_row(const char *report, const char *expected)
{
    struct rm_branch *w = kit_work(&k);

    assert_non_null(w);
    *k.log = *k.text = '\0';
    assert_int_equal(kit_exec(&k, w, "SELECT 1", false), TX_OK);
    kit_settle(&k);
    kit_assert_has(report, expected);
    return w;
}

static void use_share(const struct kit_kind *kind)
{
    struct rm_branch *works[3];

    kit_begin(&k, kind, 6, NULL);
    k.answer = answer_rows;
    next_rows = "(*1500000)";
    in_use = MEMORY_SHARED + 1;
    works[0] = read_large_row(k.log, ", changed 0");
    works[1] = read_large_row(k.text, "too little memory");
    kit_ops->abandon(works[0], kit_answered, &k);
    kit_settle(&k);
    works[2] = read_large_row(k.log, ", changed 0");
    kit_end(&k);
    for (int i = 0; i < 3; i++)
        kit_ops->end(works[i]);
}

TEST(test_a_resource_has_its_share_when_others_fill_the_memory)
{
    use_share(&kit_pg);
    use_share(&kit_mariadb);
}
