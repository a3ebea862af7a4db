/* ledger_situation: applies every kind of record in every state of a transaction, for the ledger's tests. */
#ifndef ASSENT_TESTS_LEDGER_SITUATION_H
#define ASSENT_TESTS_LEDGER_SITUATION_H

#include <stdio.h>

#include "tests/unit/coordinator/ledger_kit.h"

enum { NONCE = 7 };

/* Each letter stands for a record about session 1 or its transaction 1. */
static const char events[] = "oxcdCAaPpkermzRfSIit";

static inline void event(struct ledger_kit *k, char letter)
{
    switch (letter) {
    case 'o': /* the client repeats this request until it is answered */
        kit_open(k, NONCE);
        break;
    case 'x':
        kit_do(k, RECORD_EXPIRE_SESSION, 1, 0);
        break;
    case 'c':
        kit_do(k, RECORD_CLOSE_SESSION, 1, 0);
        break;
    case 'd':
        kit_do(k, RECORD_DROP_SESSION, 1, 0);
        break;
    case 'C':
        kit_decide(k, 1, 1, VERDICT_COMMIT, ORIGIN_CLIENT, 2);
        break;
    case 'A':
        kit_decide(k, 1, 1, VERDICT_ABORT, ORIGIN_CLIENT, 2);
        break;
    case 'a': /* nothing was prepared */
        kit_decide(k, 1, 1, VERDICT_ABORT, ORIGIN_COORDINATOR, 0);
        break;
    case 'P':
        kit_decide(k, 1, 1, VERDICT_COMMIT, ORIGIN_OPERATOR, 2);
        break;
    case 'p':
        kit_decide(k, 1, 1, VERDICT_ABORT, ORIGIN_OPERATOR, 2);
        break;
    case 'k':
        kit_acknowledge(k, 1, 1, 1);
        break;
    case 'e':
        kit_do(k, RECORD_END, 1, 1);
        break;
    case 'r':
        kit_heuristic(k, 1, 1, 1, HEURISTIC_ROLLBACK);
        break;
    case 'm':
        kit_heuristic(k, 1, 1, 1, HEURISTIC_COMMIT);
        break;
    case 'z':
        kit_heuristic(k, 1, 1, 1, HEURISTIC_HAZARD);
        break;
    case 'R':
        kit_heuristic(k, 1, 1, 2, HEURISTIC_ROLLBACK);
        break;
    case 'f':
        kit_do(k, RECORD_FORGET, 1, 1);
        break;
    case 'S': /* the branches are being prepared */
        kit_decide(k, 1, 1, VERDICT_STAGED, ORIGIN_CLIENT, 2);
        break;
    case 'I':
        kit_decide(k, 1, 1, VERDICT_COMMIT, ORIGIN_INSPECTION, 2);
        break;
    case 'i':
        kit_decide(k, 1, 1, VERDICT_ABORT, ORIGIN_INSPECTION, 2);
        break;
    case 't': /* a branch has been prepared for too long */
        kit_decide(k, 1, 1, VERDICT_ABORT, ORIGIN_RECOVERY, 2);
        break;
    default:
        fail_msg("no event %c", letter);
    }
}

/*
 * Writes the ledger's state as "session:record:answers".
 *   session  o(pen) c(losed) x (expired), upper case once retention is over; G: gone, a placeholder; -: none
 *   record   C(ommit) A(bort) S(taged), e(nded), k (acknowledged), r m z: heuristic rollback, commit, hazard;
 *            -: none
 *   answers  of ledger_branch_status() and ledger_outcome(): c(ommit) a(bort) o(pen) s(taged) f(orgotten)
 *            x (foreign)
 */
static inline void describe(const struct ledger_kit *k, char out[32])
{
    static const char standings[] = "caosfx", states[] = "ocx", over_states[] = "?CX", heuristics[] = " mrz";
    const struct txid id = {GROUP, 1, 1, NONCE};
    const struct session *s = ledger_session(k->l, 1);
    const struct decision *d = ledger_decision(k->l, 1, 1);
    char session[2] = "-", record[8] = "-";
    size_t n = 0;

    if (s != NULL)
        session[0] = s->nonce == 0 ? 'G' : (s->retention_over ? over_states : states)[s->state];
    if (d != NULL) {
        record[n++] = "-CAS"[d->verdict];
        if (d->ended)
            record[n++] = 'e';
        if (d->acknowledged)
            record[n++] = 'k';
        if (d->heuristic != HEURISTIC_NONE)
            record[n++] = heuristics[d->heuristic];
        record[n] = '\0';
    }
    snprintf(out, 32, "%s:%s:%c%c", session, record, standings[ledger_branch_status(k->l, &id)],
             standings[ledger_outcome(k->l, &id)]);
}

/* Writes the result of a DECIDE: the verdict C, A, S or N(one), then 1 if it came first, and F if fenced. */
static inline void describe_result(const struct ledger_kit *k, char out[8])
{
    snprintf(out, 8, "%c%s%s", "NCAS"[k->result.verdict], k -> result.first ? "1" : "",
             k->result.fenced ? "F" : "");
}

static inline void situation(struct ledger_kit *k, const char *script)
{
    kit_init(k);
    for (; *script != '\0'; script++)
        event(k, *script);
}

struct row {
    const char *script, *before, *after;
};

/* Copies the row's entry for `letter`, without the letter. Returns false if there is none. */
static inline bool row_entry(const struct row *row, char letter, char out[64])
{
    const char *at = row->after;

    while (at != NULL && *at != letter) {
        at = strchr(at, ' ');
        at = at == NULL ? NULL : at + 1;
    }
    if (at == NULL || *at == '\0')
        return false;
    snprintf(out, 64, "%.*s", (int)strcspn(at + 1, " "), at + 1);
    return true;
}

static inline void assert_event(const struct row *row, char letter, bool restore)
{
    char entry[64] = "", expected[32], answer[8] = "", got[32], got_answer[8];
    struct ledger_kit k;

    if (!row_entry(row, letter, entry) || sscanf(entry, "=%31[^>]", expected) != 1)
        snprintf(expected, sizeof expected, "%s", row->before);
    if (strchr(entry, '>') != NULL)
        snprintf(answer, sizeof answer, "%s", strchr(entry, '>') + 1);
    situation(&k, row->script);
    if (restore)
        kit_reload(&k);
    event(&k, letter);
    describe(&k, got);
    describe_result(&k, got_answer);
    if (strcmp(got, expected) != 0 || (answer[0] != '\0' && strcmp(got_answer, answer) != 0))
        fail_msg("'%s' then '%c': %s %s, expected %s %s", row->script, letter, got, got_answer, expected,
                 answer);
    kit_release(&k);
}

/* Checks the row's initial state and the state after each record, with and without a snapshot in between. */
static inline void assert_row(const struct row *row)
{
    struct ledger_kit k;
    char got[32];

    situation(&k, row->script);
    describe(&k, got);
    assert_string_equal(got, row->before);
    kit_release(&k);
    for (const char *letter = events; *letter != '\0'; letter++) {
        assert_event(row, *letter, false);
        assert_event(row, *letter, true);
    }
}

/* Applying a record twice must have the same effect as applying it once, because its proposer may repeat it. */
static inline void assert_twice(const struct row *row)
{
    for (const char *letter = events; *letter != '\0'; letter++) {
        struct ledger_kit once, twice;

        situation(&once, row->script);
        event(&once, *letter);
        situation(&twice, row->script);
        event(&twice, *letter);
        event(&twice, *letter);
        kit_assert_same(once.l, twice.l);
        kit_release(&once);
        kit_release(&twice);
    }
}

#endif
