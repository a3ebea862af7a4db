/* scene: see scene.h. */
#include "tests/e2e/drivers/scene.h"

#include <stdio.h>

const struct exclusion scene_has_no_standby = {TRAIT_MARIADB, "Assent waits only for PostgreSQL's standbys"};
const struct exclusion scene_has_no_pooler = {TRAIT_MARIADB, "the poolers serve only PostgreSQL"};

struct program *scene_start(struct scene *s)
{
    program_open(&s->programs[0], SESSION_MS);
    return &s->programs[0];
}

void scene_execute(struct program *p, const char *sql, unsigned results)
{
    program_send(p, "sql %s %s", p->banks[0]->resource, sql);
    program_expect(p, results);
}

void scene_write_extra_mark(struct program *p, char name[NAME_SIZE])
{
    snprintf(name, NAME_SIZE, "%s_extra", p->mark);
    program_send_mark(p, p->banks[0], name);
    program_expect(p, OK);
}

void scene_fail_statement(struct program *p)
{
    program_send_mark(p, p->banks[0], p->mark);
    program_expect(p, FAILED);
}

bool scene_is_pooled(const struct program *p)
{
    return p->banks[0] == &harness_banks[BANK_POOLED];
}

void scene_send_end(struct program *p, const char *command)
{
    struct bank *b = p->banks[0];

    tcp_proxy_hold_at(b->proxy, scene_is_pooled(p) ? 1 : 0);
    program_send(p, "%s", command);
    while (program_await_hold(p, b)) {
        harness_swap_pooled_session();
        tcp_proxy_hold_at(b->proxy, 2);
    }
}

void scene_end(struct program *p, const char *command, unsigned results)
{
    scene_send_end(p, command);
    program_assert_outcome(p, results);
}

void scene_assert_commits(struct program *p)
{
    program_write(p, 2);
    scene_end(p, "commit", OK);
}

/* Deadlocks */

static void send_lock(struct program *p, int bank)
{
    program_send(p, "sql %s UPDATE accounts SET balance = balance + 1 WHERE id = 1", p->banks[bank]->resource);
}

void scene_start_deadlock(struct program p[2])
{
    for (int i = 0; i < 2; i++) {
        program_write(&p[i], 2);
        send_lock(&p[i], i);
        program_expect(&p[i], OK);
    }
    for (int i = 0; i < 2; i++)
        send_lock(&p[i], 1 - i);
}

static bool one_has_answered(void *programs)
{
    struct program *p = programs;

    return program_poll(&p[0]) || program_poll(&p[1]);
}

struct program *scene_end_deadlock(struct program p[2], unsigned results)
{
    struct program *victim, *winner;

    assert_true(world_wait(HARNESS_WAIT_MS, one_has_answered, p));
    victim = p[0].has_answered ? &p[0] : &p[1];
    winner = p[0].has_answered ? &p[1] : &p[0];
    program_expect(victim, RESULT(TX_EDEADLOCK));
    scene_end(victim, "commit", RESULT(TX_EDEADLOCK));
    program_expect(winner, OK);
    scene_end(winner, "commit", results);
    return victim;
}
