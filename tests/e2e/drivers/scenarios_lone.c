/* scenarios_lone: transactions with one branch, on a connection from which libtx expects a reader. */
#include <limits.h>
#include <string.h>

#include "tests/e2e/drivers/scene.h"

static void begin_and_read(struct program *p)
{
    program_send_begin(p, 1);
    program_expect(p, OK);
    scene_execute(p, "SELECT count(*) FROM marks", OK);
}

static void connect_and_read_twice(struct program *p)
{
    program_connect(p, p->banks[0]);
    for (int i = 0; i < 2; i++) {
        begin_and_read(p);
        program_do(p, "commit");
    }
}

/* Returns false if the commit has ended before this flight. */
static bool commit_and_lose(struct program *p, unsigned flight)
{
    tcp_proxy_hold_at(p->banks[0]->proxy, flight);
    program_send(p, "commit");
    if (!program_await_hold(p, p->banks[0]))
        return false;
    tcp_proxy_cut(p->banks[0]->proxy);
    return true;
}

/* Neither the text's first word nor its tag shows the write. The program must still learn the true outcome. */
static void lost_hidden_write(struct scene *s)
{
    struct program *p = scene_start(s);
    bool was_lost = true;
    unsigned seen = 0;

    for (unsigned flight = 1; was_lost; flight++) {
        connect_and_read_twice(p);
        begin_and_read(p);
        program_do(p, "sql %s WITH w AS (INSERT INTO marks (name) VALUES ('%s')) SELECT 1",
                   p->banks[0]->resource, p->mark);
        was_lost = commit_and_lose(p, flight);
        program_assert_outcome(p, was_lost ? OK | ROLLED_BACK : OK);
        seen |= was_lost ? RESULT(p->code) : 0;
    }
    assert_int_equal(seen, OK | ROLLED_BACK);
}

/* psycopg2 cleans up after the commit, and the loss of that request changes no outcome. */
static unsigned count_reader_flights(const struct scene *s)
{
    if (strncmp(s->adapter, "psycopg2", strlen("psycopg2")) != 0)
        return UINT_MAX;
    return strcmp(s->adapter, "psycopg2_unwatched") == 0 ? 4 : 2;
}

static void lost_reader(struct scene *s)
{
    struct program *p = scene_start(s);
    bool was_lost = true;

    for (unsigned flight = 1; was_lost; flight++) {
        connect_and_read_twice(p);
        begin_and_read(p);
        was_lost = commit_and_lose(p, flight);
        program_expect(p, was_lost && flight <= count_reader_flights(s) ? ROLLED_BACK : OK);
    }
    scene_assert_commits(p);
}

static void failed_reader(struct scene *s)
{
    struct program *p = scene_start(s);

    connect_and_read_twice(p);
    begin_and_read(p);
    scene_execute(p, "SELECT 1 / 0", FAILED);
    scene_end(p, "commit", ROLLED_BACK);
    begin_and_read(p);
    program_do(p, "commit");
    scene_assert_commits(p);
}

static void end_on_standby_too(struct program *p, const char *command)
{
    assert_int_equal(harness_count_standby_transactions(), 1);
    program_do(p, "%s", command);
    assert_int_equal(harness_count_standby_transactions(), 0);
}

/* A transaction that stayed open on the standby would serve the next reader from its old snapshot. The later
 * rounds take the shortcuts. */
static void standby_follows(struct scene *s)
{
    static const char *const ends[] = {"commit", "commit", "commit", "rollback", "commit logged"};
    struct program *p = scene_start(s);

    for (int n_writers = 0; n_writers <= 2; n_writers++) {
        for (size_t i = 0; i < sizeof ends / sizeof *ends; i++) {
            if (strcmp(ends[i], "commit logged") == 0)
                program_do(p, "plan logged");
            if (n_writers == 0)
                begin_and_read(p);
            else
                program_write(p, n_writers);
            end_on_standby_too(p, ends[i]);
            if (n_writers > 0)
                program_assert_outcome(p, OK);
        }
    }
}

/* The list */

static const struct exclusion has_no_check = {TRAIT_MARIADB,
                                              "only PostgreSQL checks and commits in one request"};

const struct scenario scenarios_lone[] = {
    SCENARIO("", lost_hidden_write, .exclusion = &has_no_check, .needs_daemons = true),
    SCENARIO("", lost_reader, .exclusion = &has_no_check, .needs_daemons = true),
    SCENARIO("", failed_reader, .exclusion = &has_no_check, .needs_daemons = true),
    POOLED(lost_hidden_write),
    PGPOOL(standby_follows),
    PGPOOL(failed_reader),
    PGPOOL(lost_hidden_write),
    {.next_list = scenarios_outage},
};
