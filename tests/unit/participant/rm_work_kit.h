/* rm_work_kit: a branch's work in a database, step by step (rm_kit.h): its statements, and how it is prepared,
 * committed alone or rolled back. */
#ifndef ASSENT_TESTS_RM_WORK_KIT_H
#define ASSENT_TESTS_RM_WORK_KIT_H

#include "tests/unit/participant/rm_kit.h"

enum { KIT_ANSWERS = 24, KIT_STEPS = 10 };

/* The steps. EXEC runs a statement. LAST also prepares the branch from within the statement's callback. */
#define EXEC(sql) "e" sql
#define LAST(sql) "l" sql
#define PREPARE "p"
#define PROVE "v"
#define ONE_PHASE "o"
#define ABANDON "a"
#define AT_ONCE "-"         /* prefix: go on without waiting for this step's answer */
#define FINISH "c"          /* commits the prepared branch */
#define VALUES(sql) "b" sql /* a statement with the values "one", NULL and "" */
#define LOOK_UP "u"         /* looks for the work's branch */
#define HOLD "h"            /* the server holds back its answers on the work's connection */
#define LET_GO "g"          /* the server sends the answers that it held back */
#define HANG_UP "x"         /* the server closes the work's connection */
#define WAIT(ms) "w" #ms    /* logs "waited" afterwards */
#define KEPT "k"            /* logs whether the pool has kept the work's connection, and whether it is free */
#define CELLS "r"           /* logs the last rows */
#define SAYS(text) "t" text /* asserts that the last reason contains the text */
#define SENT(sql) "s" sql   /* asserts that the statements sent contain the text */

struct kit_situation {
    const char *steps[KIT_STEPS];
    const char *answers[KIT_ANSWERS];
    const char *expected; /* the statements that are sent, and what is reported */
};

static struct rm_kit k;
static struct rm_branch *work;
static void (*kit_before_steps)(void); /* may be NULL */
static bool awaits_rows;

static inline void take_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    awaits_rows = false;
    kit_rows(arg, rows, lost);
}

static inline void last_rows(void *arg, const struct wire_rows *rows, bool lost)
{
    take_rows(arg, rows, lost);
    if (rows->code == TX_OK && !lost)
        kit_ops->prepare(work, k.kind->gid, kit_answered, arg);
}

static inline const char *first_connection(void)
{
    if (!db_mock_is_open(k.server, 1))
        return "closed";
    return ((const struct rm_pool *)k.rm)->conns->state == RM_CONN_IDLE ? "free" : "taken";
}

static inline void step_of_test(const char *s)
{
    if (*s == 'h' || *s == 'g') {
        db_mock_hold(k.server, 1, *s == 'h');
    } else if (*s == 'x') {
        db_mock_hang_up_one(k.server, 1);
    } else if (*s == 'w') {
        kit_pass(&k, strtoul(s + 1, NULL, 10));
        kit_log(&k, "waited\n");
    } else if (*s == 'k' || *s == 'r') {
        kit_log(&k, "%s\n", *s == 'k' ? first_connection() : k.cells);
    } else {
        kit_assert_has(*s == 't' ? k.text : k.sql, s + 1);
    }
}

static inline void step(const char *s)
{
    static const char *const values[] = {"one", NULL, ""};
    const struct rm_statement statement = {
        .text = s + 1, .n_values = *s == 'b' ? 3 : 0, .values = values, .last = *s == 'l'};
    struct tx_error e;

    switch (*s) {
    case 'b':
    case 'e':
    case 'l':
        k.application_sql = s + 1;
        awaits_rows = kit_ops->exec(work, &statement, *s == 'l' ? last_rows : take_rows, &k, &e) == TX_OK;
        if (!awaits_rows)
            kit_log(&k, "refused\n");
        return;
    case 'p':
        kit_ops->prepare(work, k.kind->gid, kit_answered, &k);
        return;
    case 'v':
        kit_ops->get_evidence(work, kit_answered, &k);
        return;
    case 'o':
        kit_ops->one_phase(work, kit_answered, &k);
        return;
    case 'c':
        kit_ops->commit(k.rm, &(struct rm_prepared){.gid = k.kind->gid}, kit_answered, &k);
        return;
    case 'a':
        kit_ops->abandon(work, kit_answered, &k);
        return;
    case 'u':
        kit_ops->find_prepared(k.rm, &(struct rm_find_request){.gid = k.kind->gid, .rm_branch = work},
                               kit_answered, &k);
        return;
    default:
        step_of_test(s);
    }
}

static inline void kit_play(const struct kit_kind *kind, const struct kit_situation *s)
{
    kit_begin(&k, kind, 4, s->answers);
    work = kit_work(&k);
    assert_non_null(work);
    awaits_rows = false;
    if (kit_before_steps != NULL)
        kit_before_steps();
    for (int i = 0; i < KIT_STEPS && s->steps[i] != NULL; i++) {
        const char *next = s->steps[i] + (*s->steps[i] == '-');

        /* Stop if a result is wrong or has not arrived, because the next step could then misuse the driver. */
        if (strncmp(k.log, s->expected, strlen(k.log)) != 0 || (awaits_rows && strchr("belpvo", *next) != NULL))
            break;
        step(next);
        if (*s->steps[i] != '-')
            kit_settle(&k);
    }
    assert_string_equal(k.log, s->expected);
    kit_end(&k);
    kit_ops->end(work);
}

#endif
