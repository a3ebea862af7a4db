/* rm_conn_kit: a driver's connections (rm_kit.h): how many there are, who gets one, who waits, and what becomes
 * of those that break. Both drivers do the same, with other statements. */
#ifndef ASSENT_TESTS_RM_CONN_KIT_H
#define ASSENT_TESTS_RM_CONN_KIT_H

#include "tests/unit/rm_kit.h"

struct kit_pool {
    const struct kit_kind *kind;
    const char *(*answer)(const char *sql); /* of a server on which everything works */
    const char *taken, *many, *breaks;      /* what is sent and reported in each of these cases */
};

static inline const char *answer_nothing(const char *sql)
{
    (void)sql;
    return "silent";
}

/* Two of four connections are kept for prepared branches; who gets none waits until one is free. */
static inline void kit_pool_taken(const struct kit_pool *p)
{
    struct rm_work *w[4];
    struct kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    for (int i = 0; i < 4; i++) {
        w[i] = kit_work(&k);
        assert_int_equal(kit_exec(&k, w[i], i == 3 ? "SELECT 3" : "SELECT 0", false), TX_OK);
        kit_settle(&k);
    }
    kit_log(&k, "two wait\n");
    kit_ops->commit(k.rm, &(struct rm_finish){.gid = p->kind->gid}, kit_answered, &k);
    kit_settle(&k);
    kit_log(&k, "one waits no more\n");
    kit_ops->abandon(w[2], kit_answered, &k);
    kit_settle(&k);
    kit_log(&k, "one gives its connection back\n");
    kit_ops->abandon(w[0], kit_answered, &k);
    kit_settle(&k);
    assert_string_equal(k.log, p->taken);
    assert_int_equal(db_mock_open(k.server), 3);
    for (int i = 0; i < 4; i++) {
        if (i % 2 == 1)
            kit_ops->abandon(w[i], kit_answered, &k);
        kit_settle(&k);
        kit_ops->end(w[i]);
    }
    kit_end(&k);
}

/* So many may wait, and one more is told that the resource is busy. */
static inline void kit_pool_many(const struct kit_pool *p)
{
    enum { HELD = 2, MANY = HELD + 4096 };
    static struct rm_work *w[MANY + 1];
    struct kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    for (int i = 0; i <= MANY; i++) {
        w[i] = kit_work(&k);
        assert_int_equal(kit_exec(&k, w[i], "SELECT 1", false), TX_OK);
        if (i < HELD)
            kit_settle(&k);
        if (i == MANY - 1) {
            kit_settle(&k);
            kit_log(&k, "one more\n");
        }
    }
    kit_settle(&k);
    assert_string_equal(k.log, p->many);
    kit_end(&k);
    for (int i = 0; i <= MANY; i++)
        kit_ops->end(w[i]);
}

/* A connection that breaks takes nobody else's work along, and another one is made. */
static inline void kit_pool_breaks(const struct kit_pool *p)
{
    struct rm_work *idle, *busy;
    struct kit k;

    kit_begin(&k, p->kind, 4, NULL);
    k.answer = p->answer;
    idle = kit_work(&k);
    kit_exec(&k, idle, "SELECT 1", false);
    kit_settle(&k);
    busy = kit_work(&k);
    kit_exec(&k, busy, "SELECT 1", false);
    kit_settle(&k);
    k.answer = answer_nothing;
    kit_exec(&k, busy, "SELECT 2", false);
    kit_settle(&k);
    kit_log(&k, "the server crashes\n");
    db_mock_hang_up(k.server);
    kit_settle(&k);
    kit_log(&k, "and is back\n");
    k.answer = p->answer;
    kit_ops->commit(k.rm, &(struct rm_finish){.gid = p->kind->gid}, kit_answered, &k);
    kit_pass(&k, 500);
    assert_string_equal(k.log, p->breaks);
    kit_ops->end(idle);
    kit_ops->end(busy);
    kit_end(&k);
}

#endif
