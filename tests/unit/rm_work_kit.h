/* rm_work_kit: a branch's work in a database, step by step (rm_kit.h): its statements, and how it is prepared,
 * committed alone or rolled back. */
#ifndef ASSENT_TESTS_RM_WORK_KIT_H
#define ASSENT_TESTS_RM_WORK_KIT_H

#include "tests/unit/rm_kit.h"

enum { KIT_ANSWERS = 24, KIT_STEPS = 5 };

/* EXEC and the text of a statement; LAST: the same, and the branch is prepared from within its answer. */
#define EXEC(sql) "e" sql
#define LAST(sql) "l" sql
#define PREPARE "p"
#define PROVE "v"
#define ONE_PHASE "o"
#define ABANDON "a"
#define AT_ONCE "-" /* in front of a step: the next one does not wait for its answer */
#define FINISH "c"  /* commits what is prepared */

struct kit_situation {
    const char *steps[KIT_STEPS];
    const char *answers[KIT_ANSWERS];
    const char *expected; /* the beginning of each statement that is sent, and what is reported */
};

static struct kit k;
static struct rm_work *work;

static inline void last_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    kit_rows(arg, rows, lost);
    if (rows->code == TX_OK && !lost)
        kit_ops->prepare(work, k.kind->gid, kit_answered, arg);
}

static inline void step(const char *s)
{
    const struct rm_statement statement = {s + 1, 0, NULL, *s == 'l'};
    struct tx_error e;

    switch (*s) {
    case 'e':
    case 'l':
        if (kit_ops->exec(work, &statement, *s == 'l' ? last_rows : kit_rows, &k, &e) != TX_OK)
            kit_log(&k, "refused\n");
        return;
    case 'p':
        kit_ops->prepare(work, k.kind->gid, kit_answered, &k);
        return;
    case 'v':
        kit_ops->prove(work, kit_answered, &k);
        return;
    case 'o':
        kit_ops->one_phase(work, kit_answered, &k);
        return;
    case 'c':
        kit_ops->commit(k.rm, &(struct rm_finish){.gid = k.kind->gid}, kit_answered, &k);
        return;
    case 'a':
        kit_ops->abandon(work, kit_answered, &k);
        return;
    }
}

static inline void kit_play(const struct kit_kind *kind, const struct kit_situation *s)
{
    kit_begin(&k, kind, 4, s->answers);
    work = kit_work(&k);
    for (int i = 0; i < KIT_STEPS && s->steps[i] != NULL; i++) {
        step(s->steps[i] + (*s->steps[i] == '-'));
        if (*s->steps[i] != '-')
            kit_settle(&k);
    }
    assert_string_equal(k.log, s->expected);
    kit_end(&k);
    kit_ops->end(work);
}

#endif
