/* scenarios_outage: programs that start while no coordinator runs, and so have no session. */
#include <string.h>

#include "tests/e2e/drivers/scene.h"

enum { SHORT_CONNECT_MS = 200 };

static struct program *start_without_session(struct program *p)
{
    harness_kill_group();
    p->connect_timeout_ms = SHORT_CONNECT_MS;
    program_open(p, SESSION_MS);
    return p;
}

static void assert_refused(struct program *p, const char *what)
{
    scene_end(p, "commit", ROLLED_BACK);
    if (strstr(p->text, what) == NULL || strstr(p->text, "needs a session") == NULL)
        fail_msg("the error does not say that %s needs a session: %s", what, p->text);
}

static void read_all(struct program *p)
{
    for (int i = 0; i < p->n_branches; i++)
        program_do(p, "sql %s SELECT count(*) FROM marks", p->banks[i]->resource);
}

static void begin_and_read(struct program *p, int n_branches)
{
    program_send_begin(p, n_branches);
    program_expect(p, OK);
    read_all(p);
}

static bool has_session(void *program)
{
    struct program *p = program;
    bool has_id;

    begin_and_read(p, 1);
    program_do(p, "id");
    has_id = *p->text != '\0';
    program_do(p, "commit");
    return has_id;
}

static void assert_one_database_works(struct program *p)
{
    program_write(p, 1);
    scene_end(p, "commit", OK);
    program_write(p, 1);
    scene_end(p, "rollback", OK);
}

static void assert_readers_work(struct program *p)
{
    begin_and_read(p, 2);
    program_send_mark(p, p->banks[0], p->mark);
    program_expect(p, OK);
    program_do(p, "commit");
    program_assert_marks(p, true, false);
    assert_false(has_session(p));
}

/* Only a driver that can open a second connection learns the outcome. */
static void assert_lost_answers_are_not_guessed(struct scene *s, struct program *p)
{
    unsigned unknown = (s->traits & TRAIT_HANDLES) != 0 ? 0 : RESULT(TX_EINDOUBT), seen = 0;
    struct bank *b = p->banks[0];

    for (unsigned flight = 1;; flight++) {
        program_write(p, 1);
        tcp_proxy_hold_at(b->proxy, flight);
        program_send(p, "commit");
        if (!program_await_hold(p, b))
            break;
        tcp_proxy_cut(b->proxy);
        program_expect(p, OK | ROLLED_BACK | unknown);
        seen |= RESULT(p->code);
        if (p->code != TX_EINDOUBT)
            program_assert_marks(p, p->code == TX_OK, false);
        program_connect(p, b);
    }
    program_assert_outcome(p, OK);
    assert_int_equal(seen & unknown, unknown);
}

/* The two transactions of the deadlock outlast the outage. The leader ends their cycle, but neither may
 * prepare.
 */
static void outage(struct scene *s)
{
    struct program *p = start_without_session(&s->programs[0]);

    assert_one_database_works(p);
    if ((s->traits & TRAIT_VOUCHES) == 0) /* that adapter declares every branch a writer */
        assert_readers_work(p);
    program_write(p, 2);
    assert_refused(p, "a second database");
    program_write(p, 1);
    program_do(p, "id");
    assert_string_equal(p->text, "");
    assert_refused(p, "reading the transaction's id");
    assert_lost_answers_are_not_guessed(s, p);

    start_without_session(&s->programs[1]);
    scene_start_deadlock(s->programs);
    harness_start_group();
    harness_await_agents();
    p = scene_end_deadlock(s->programs, ROLLED_BACK);
    scene_assert_commits(p);
}

/* A driver that cannot see warnings needs an agent to confirm the standby, and must not commit without one. */
static void outage_with_standby(struct scene *s)
{
    struct program *p = start_without_session(&s->programs[0]);
    bool is_deaf =
        strncmp(s->adapter, "steps_pg_", strlen("steps_pg_")) == 0 && strstr(s->adapter, "tags") == NULL;
    bool is_binding = (s->traits & (TRAIT_HANDLES | TRAIT_BLIND | TRAIT_NOTES)) == 0;

    assert_false(has_session(p));
    program_write(p, 1);
    scene_end(p, "commit", is_binding ? OK | ROLLED_BACK : is_deaf ? ROLLED_BACK : OK);
    if (p->code != TX_OK)
        assert_non_null(strstr(p->text, "a synchronous standby with this driver needs a session"));
    harness_start_group();
    harness_await_agents();
    assert_true(world_wait(HARNESS_WAIT_MS, has_session, p));
    program_write(p, 1);
    scene_end(p, "commit", OK);
}

/* The list */

const struct scenario scenarios_outage[] = {
    CRASH(outage),
    REPLICATED(outage_with_standby),
    {.next_list = scenarios_faults},
};
