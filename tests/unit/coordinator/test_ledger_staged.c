/* test_ledger_staged: staged records (docs/internals/architecture.md, "Parallel commit"). The application may
 * already have got TX_OK, so only the client, an operator or an inspection can abort a staged transaction. */
#include "tests/lib/test.h"
#include "tests/unit/coordinator/ledger_situation.h"

static const struct row rows[] = {
    {"oS", "o:S:ss",
     "x=x:S:ss c=c:S:ss C=o:C:cc>C1 A=o:A:aa>A1 a>S P=o:C:cc>C1 p=o:A:aa>A1 k=o:Sk:ss S>S I=o:C:cc>C1 "
     "i=o:A:aa>A1 t>S"},
    {"oSk", "o:Sk:ss",
     "x=x:Sk:ss c=c:Sk:ss C=o:Ck:cc>C1 A=o:Ak:aa>A1 a>S P=o:Ck:cc>C1 p=o:Ak:aa>A1 S>S I=o:Ck:cc>C1 "
     "i=o:Ak:aa>A1 t>S"},
    {"oSx", "x:S:ss",
     "d=X:S:ss C=x:C:cc>C1 A=x:A:aa>A1 a>S P=x:C:cc>C1 p=x:A:aa>A1 k=x:Sk:ss S>S I=x:C:cc>C1 i=x:A:aa>A1 t>S"},
    {"oSc", "c:S:ss",
     "d=C:S:ss C=c:C:cc>C1 A=c:A:aa>A1 a>S P=c:C:cc>C1 p=c:A:aa>A1 k=c:Sk:ss S>S I=c:C:cc>C1 i=c:A:aa>A1 t>S"},
    {"oSxk", "x:Sk:ss",
     "d=X:Sk:ss C=x:Ck:cc>C1 A=x:Ak:aa>A1 a>S P=x:Ck:cc>C1 p=x:Ak:aa>A1 S>S I=x:Ck:cc>C1 i=x:Ak:aa>A1 t>S"},
    {"oSxd", "X:S:ss", "C=X:C:cc>C1 A=X:A:aa>A1 a>S P=X:C:cc>C1 p=X:A:aa>A1 S>S I=X:C:cc>C1 i=X:A:aa>A1 t>S"},
    {"oSckd", "C:Sk:ss",
     "C=C:Ck:cc>C1 A=C:Ak:aa>A1 a>S P=C:Ck:cc>C1 p=C:Ak:aa>A1 S>S I=C:Ck:cc>C1 i=C:Ak:aa>A1 t>S"},
    /* Once decided, the transaction behaves like any other. */
    {"oSI", "o:C:cc",
     "x=x:C:cc c=c:C:cc C>C A>C a>C P>C p>C S>C I>C i>C t>C k=o:Ck:cc e=o:Ce:cc r=o:Cr:cc m=o:Cm:cc z=o:Cz:cc "
     "R=o:Cr:cc"},
    {"oSxi", "x:A:aa",
     "d=X:A:aa C>A A>A a>A P>A p>A S>A I>A i>A t>A k=x:Ak:aa e=x:-:aa r=x:Ar:aa m=x:Am:aa z=x:Az:aa R=x:Ar:aa"},
    {"oSxdI", "X:C:cc", "C>C A>C S>C I>C i>C e=-:-:af r=X:Cr:cc m=X:Cm:cc z=X:Cz:cc R=X:Cr:cc"},
    {"oSkIe", "o:-:af",
     "x=x:-:af c=-:-:af C>N A>N a>N P>N p>N S>N I>N i>N t>N r=o:Aekr:af m=o:Aekm:af z=o:Aekz:af R=o:Aekr:af"},
};

TEST(test_every_record_in_every_situation)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_row(&rows[i]);
}

TEST(test_every_record_twice)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_twice(&rows[i]);
}

/* A staged record keeps its exact content, also through a snapshot. */
TEST(test_content)
{
    const struct decision *d;
    struct ledger_kit k;

    situation(&k, "oS");
    kit_reload(&k);
    d = ledger_decision(k.l, 1, 1);
    assert_int_equal(d->verdict, VERDICT_STAGED);
    assert_int_equal(d->origin, ORIGIN_CLIENT);
    assert_int_equal(d->n_branches, 2);
    assert_string_equal(d->branches[1].resource, "bank_b");
    assert_string_equal(d->branches[1].evidence, "pid=3 start=4");
    kit_release(&k);
}

/* The decision replaces the staged record's branches, their evidence, and who finishes them. */
TEST(test_the_decision_replaces_all)
{
    static const struct branch_ref branch = {2,    BRANCH_DIRECT, "bank_b",           "xid=9",
                                             NULL, NULL,          .rank = RANK_WRITER};
    const struct decision *d;
    struct ledger_kit k;

    situation(&k, "oS");
    kit_apply(&k, (struct record){.type = RECORD_DECIDE,
                                  .session = 1,
                                  .sequence = 1,
                                  .at_ms = 77,
                                  .decide = {VERDICT_COMMIT, ORIGIN_INSPECTION, 1, NULL, 1, &branch}});
    assert_true(k.result.first);
    kit_reload(&k);
    d = ledger_decision(k.l, 1, 1);
    assert_int_equal(d->origin, ORIGIN_INSPECTION);
    assert_true(d->agents_finish);
    assert_int_equal(d->index, 3);
    assert_int_equal(d->at_ms, 77);
    assert_int_equal(d->n_branches, 1);
    assert_int_equal(d->branches[0].number, 2);
    assert_string_equal(d->branches[0].evidence, "xid=9");
    assert_int_equal(kit_counts(&k).decisions, 1);
    kit_release(&k);
}

/* Even an ABORT that lists no branches must replace the staged record. */
TEST(test_an_abort_without_branches)
{
    struct ledger_kit k;

    for (int over = 0; over < 2; over++) {
        situation(&k, over ? "oSx" : "oS");
        kit_decide(&k, 1, 1, VERDICT_ABORT, ORIGIN_CLIENT, 0);
        assert_true(k.result.first);
        assert_int_equal(ledger_decision(k.l, 1, 1)->verdict, VERDICT_ABORT);
        event(&k, 'e');
        event(&k, 'k');
        assert_null(ledger_decision(k.l, 1, 1));
        kit_release(&k);
    }
}

/* Revoking a key ends its sessions, but keeps their staged records. */
TEST(test_a_revoked_key)
{
    struct ledger_kit k;

    kit_init(&k);
    kit_key(&k, 1, "shop", ROLE_CLIENT, "");
    kit_open_as(&k, NONCE, 1);
    event(&k, 'S');
    kit_key(&k, 1, "shop", 0, NULL);
    assert_int_equal(ledger_session(k.l, 1)->state, SESSION_EXPIRED);
    event(&k, 't');
    assert_int_equal(k.result.verdict, VERDICT_STAGED);
    event(&k, 'C');
    assert_int_equal(k.result.verdict, VERDICT_COMMIT);
    kit_release(&k);
}

/* A session stays in the ledger while a staged transaction needs its nonce and timeouts. */
TEST(test_the_session_stays)
{
    const struct txid other = {GROUP, 1, 1, NONCE + 1};
    struct ledger_kit k;

    situation(&k, "oSckd");
    assert_int_equal(ledger_session(k.l, 1)->transaction_timeout_ms, 60000);
    assert_int_equal(ledger_branch_status(k.l, &other), STATUS_FOREIGN);
    event(&k, 'I');
    event(&k, 'e');
    assert_null(ledger_session(k.l, 1));
    kit_release(&k);
}
