/* rm_pg_identity: reports a database's identity, its current xid, and its use of max_prepared_transactions; see
 * rm_pg.h. */
#include <stdio.h>

#include "libtx/shared/db/identity.h"
#include "participant/postgresql/rm_pg.h"

static bool pg_identify_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_text_cb done,
                               void *arg)
{
    const PGresult *r = rm_pg_result(reply, 0);
    char text[TEXT_LIMIT + 1];

    if (rm_pg_value(r, 1) == NULL)
        return false;
    identity_format_pg(c->system, rm_pg_value(r, 0), rm_pg_value(r, 1), text);
    done(arg, text, NULL);
    return true;
}

void rm_pg_identify(struct rm *rm, rm_text_cb done, void *arg)
{
    static const struct pg_question question = {"SELECT " PG_DATABASE_NUMBER ", pg_catalog.current_database()",
                                                pg_identify_answer};

    rm_pg_ask(rm, &question, done, arg);
}

static bool pg_slots_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_text_cb done, void *arg)
{
    const PGresult *r = rm_pg_result(reply, 0);
    char text[TEXT_LIMIT + 1];

    (void)c;
    if (rm_pg_value(r, 1) == NULL)
        return false;
    snprintf(text, sizeof text, "%s %s", rm_pg_text(r, 0), rm_pg_text(r, 1));
    done(arg, text, NULL);
    return true;
}

void rm_pg_slots(struct rm *rm, rm_text_cb done, void *arg)
{
    static const struct pg_question question = {
        "SELECT pg_catalog.count(*), pg_catalog.current_setting('max_prepared_transactions')"
        " FROM pg_catalog.pg_prepared_xacts",
        pg_slots_answer};

    rm_pg_ask(rm, &question, done, arg);
}

static bool pg_moment_answer(const struct pg_conn *c, const struct pg_reply *reply, rm_text_cb done, void *arg)
{
    const PGresult *r = rm_pg_result(reply, 0);
    char text[TEXT_LIMIT + 1];

    if (rm_pg_value(r, 0) == NULL)
        return false;
    rm_pg_proof_of_vote(c, r, text);
    done(arg, text, NULL);
    return true;
}

/* The query uses up one xid, and changes nothing else on the server. */
void rm_pg_moment(struct rm *rm, rm_text_cb done, void *arg)
{
    static const struct pg_question question = {"SELECT " PG_PROOF_COLUMNS, pg_moment_answer};

    rm_pg_ask(rm, &question, done, arg);
}
