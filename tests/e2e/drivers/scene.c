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
