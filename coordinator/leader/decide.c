/* decide: see decide.h. */
#include "coordinator/leader/decide.h"

#include <string.h>

#include "coordinator/leader/agents/seats.h"
#include "coordinator/leader/flights/flight.h"
#include "coordinator/leader/flights/flights.h"
#include "coordinator/leader/flights/lookups.h"
#include "coordinator/leader/flights/moments.h"
#include "coordinator/leader/flights/staged.h"
#include "coordinator/leader/sessions.h"
#include "coordinator/leader/shares/shares.h"
#include "libtx/shared/databases/pg_backend.h"
#include "libtx/shared/log/crash.h"

/* ◆ If the session is from before a restore, this group has not accepted the request. The lost group may have
 * accepted it, and only the client knows whether it had sent it there. So the client is told that its session
 * is over, and not an outcome. */
static void no_longer_known(struct leader *d, const struct reply_to *to, const struct txid *id)
{
    if (ledger_session_lost(d->ledger, id->session))
        sessions_not_open(d, to, id->session);
    else
        leader_reply_error(
            d, to, TX_ENOTFOUND,
            "the outcome is no longer known: finished and acknowledged, or past the retention time");
}

/* Returns true if the ledger had the answer and it was sent. */
static bool answer_from_ledger(struct leader *d, const struct reply_to *from, const struct txid *id)
{
    switch (ledger_outcome(d->ledger, id)) {
    case STANDING_COMMIT:
    case STANDING_ABORT:
        flights_answer(d, id, NULL, from);
        return true;
    case STANDING_LOST:
    case STANDING_FORGOTTEN:
        no_longer_known(d, from, id);
        return true;
    case STANDING_FOREIGN:
        leader_reply_error(d, from, TX_ESESSION, "session %llu is not known to this group",
                           (unsigned long long)id->session);
        return true;
    case STANDING_OPEN:
    case STANDING_STAGED:
        break;
    }
    return false;
}

static enum commit_event event_of(const struct wire_decide *m)
{
    if (m->verdict == VERDICT_STAGED)
        return COMMIT_STAGE;
    return m->verdict == VERDICT_ABORT ? COMMIT_CHOSEN : COMMIT_ASKED;
}

/* A stage has no branches to finish, so there is no completion to wait for. */
static uint8_t wait_of(const struct wire_decide *m)
{
    return m->verdict == VERDICT_STAGED ? WAIT_DECIDED : m->wait;
}

/* Handles a repeated or a further request for a transaction that is staged or being staged. */
static void join_staged(struct leader *d, struct flight *f, const struct reply_to *from,
                        const struct wire_decide *m)
{
    struct tx_error e;

    if (m->verdict == VERDICT_STAGED) {
        if (commit_staged(&f->commit))
            flights_answer(d, &f->id, f, from);
        else
            flight_wait(f, from, wait_of(m));
        flights_do(d, f, commit_step(&f->commit, COMMIT_STAGE));
    } else if (staged_decide(d, f, m, &e) == TX_OK) {
        flight_wait(f, from, wait_of(m));
    } else {
        leader_reply_error(d, from, e.code, "%s", e.msg);
    }
}

/* Handles a repeated or a further request for a transaction that is being decided or finished. */
static void join(struct leader *d, struct flight *f, const struct reply_to *from, const struct wire_decide *m)
{
    bool decided = f->commit.state == COMMIT_RESOLVING || f->commit.state == COMMIT_ENDING;

    if (f->commit.state == COMMIT_STAGING || commit_staged(&f->commit)) {
        join_staged(d, f, from, m);
        return;
    }
    if (m->agents_finish && !f->commit.agents_finish)
        flights_agents_finish(d, f);
    if (decided && (wait_of(m) == WAIT_DECIDED || commit_completed(&f->commit)))
        flights_answer(d, &f->id, f, from);
    else
        flight_wait(f, from, wait_of(m));
    if (m->verdict == VERDICT_ABORT)
        flights_reason(f, "rolled back by the application");
    flights_do(d, f, commit_step(&f->commit, event_of(m)));
}

/* Returns whether all branches can be staged. Remote ones cannot: their agents prepare them only when COMMIT
 * is requested. A direct one must name the database session that works in it. Without that, no agent could
 * ever find out whether the branch is prepared, and the record would stay forever. */
static bool may_be_staged(const struct wire_decide *m)
{
    struct pg_backend session;

    for (size_t i = 0; i < m->n_branches; i++)
        if (m->branches[i].kind != BRANCH_DIRECT || !pg_backend_parse(m->branches[i].proof, &session))
            return false;
    return m->n_branches > 0;
}

/* Returns whether two branches have the same number. In a staged transaction they must not share a resource
 * either. */
static bool same_branch(const struct wire_decide *m, size_t i, size_t k)
{
    return m->branches[i].number == m->branches[k].number ||
           (m->verdict == VERDICT_STAGED && strcmp(m->branches[i].resource, m->branches[k].resource) == 0);
}

/* Returns why the request makes no sense; NULL: it does. */
static const char *why_malformed(const struct wire_decide *m)
{
    for (size_t i = 0; i < m->n_branches; i++)
        for (size_t k = 0; k < i; k++)
            if (same_branch(m, i, k))
                return "two branches have the same number, or two staged ones the same resource";
    if (m->id.sequence == 0 || m->id.sequence == TXID_TRIAL)
        return "the transaction has no number";
    if (m->verdict == VERDICT_STAGED && !may_be_staged(m))
        return "only a transaction whose branches are all direct can be staged";
    return NULL;
}

/* Right after a change of leaders, living agents may not have found the new one yet. They get as long as an
 * agent may be silent. */
static bool agents_known(const struct leader *d)
{
    return d->now - d->leading_since >= d->options.agent_timeout_ms;
}

/* Agents of these kinds never end an application's session, so they cannot settle a staged branch. */
static bool never_settles(const char *kind)
{
    return strcmp(kind, "mariadb") == 0 || strcmp(kind, KIND_SERVICE) == 0;
}

/* Sets a reason if the commit cannot be granted. */
static void check(struct leader *d, struct flight *f, const struct wire_decide *m)
{
    for (size_t i = 0; i < m->n_branches && f->reason == NULL; i++) {
        const char *resource = m->branches[i].resource;
        const struct ledger_resource *known = ledger_resource(d->ledger, resource);

        if (known == NULL)
            flights_reason(f,
                           "no resource %s: txadmin resource add %s KIND SETTINGS, or start its agent, or "
                           "correct the name",
                           resource, resource);
        else if (m->branches[i].kind == BRANCH_REMOTE && agents_known(d) && seats_first(d, resource) == NULL)
            flights_reason(f, "no living agent serves resource %s", resource);
        else if (m->verdict == VERDICT_STAGED && never_settles(known->kind))
            flights_reason(f, "resource %s is of kind %s, and takes no part in parallel commit", resource,
                           known->kind);
    }
}

/* The proofs that come with a stage only name database sessions. They prove no outcome, so the record of the
 * abort must not have them. */
static void refuse(struct flight *f)
{
    for (size_t i = 0; f->commit.verdict == VERDICT_STAGED && i < f->commit.n; i++)
        f->commit.branches[i].proof = NULL;
    f->commit.verdict = VERDICT_ABORT;
    f->origin = ORIGIN_COORDINATOR;
}

static void start(struct leader *d, const struct reply_to *from, const struct wire_decide *m)
{
    const struct flight_start with = {.id = m->id,
                                      .verdict = (enum verdict)m->verdict,
                                      .origin = ORIGIN_CLIENT,
                                      .agents_finish = m->agents_finish != 0,
                                      .n = m->n_branches,
                                      .branches = m->branches};
    struct flight *f = flights_add(d, &with);

    flight_set_text(&f->label, m->label);
    flight_wait(f, from, wait_of(m));
    if (m->verdict == VERDICT_ABORT)
        flights_reason(f, "rolled back by the application");
    else
        check(d, f, m);
    if (m->verdict != VERDICT_ABORT && f->reason != NULL)
        refuse(f);
    flights_do(d, f, commit_step(&f->commit, f->reason == NULL ? event_of(m) : COMMIT_CHOSEN));
}

void decide_request(struct leader *d, const struct reply_to *from, const struct wire_decide *m)
{
    struct lease *lease = sessions_touch(d, m->id.session, m->id.nonce);
    struct flight *f;
    struct tx_error e;

    crash_point(CRASH_COORD_COMMIT_RECEIVED);
    if (!leader_ours(d, &m->id)) {
        leader_reply_error(d, from, TX_ENOTLEADER, "this coordinator belongs to another group");
        return;
    }
    if (lease != NULL)
        (void)sessions_news(d, lease, &m->news);
    f = flights_find(d, m->id.session, m->id.sequence);
    if (f != NULL && txid_equal(&f->id, &m->id))
        join(d, f, from, m);
    else if (answer_from_ledger(d, from, &m->id))
        return;
    else if (why_malformed(m) != NULL)
        leader_reply_error(d, from, TX_EINVAL, "%s", why_malformed(m));
    else if (flights_full(d))
        leader_reply_error(d, from, TX_EBUSY,
                           "%zu transactions are under way, and that is the limit (max_transactions)",
                           d->options.max_transactions);
    else if (shares_check(d, lease != NULL ? lease->owner : NULL, m->branches, m->n_branches, &e) != TX_OK)
        leader_reply_error(d, from, e.code, "%s", e.msg);
    else
        start(d, from, m);
}

void decide_answer_outcome(struct leader *d, const struct reply_to *to, const struct txid *id)
{
    static const enum tx_outcome outcomes[] = {
        [STANDING_COMMIT] = TX_OUTCOME_COMMITTED,    [STANDING_ABORT] = TX_OUTCOME_ABORTED,
        [STANDING_OPEN] = TX_OUTCOME_PENDING,        [STANDING_LOST] = TX_OUTCOME_FORGOTTEN,
        [STANDING_FORGOTTEN] = TX_OUTCOME_FORGOTTEN, [STANDING_STAGED] = TX_OUTCOME_PENDING,
    };
    struct wire_message answer = {.type = WIRE_OUTCOME_IS};
    enum standing standing = ledger_outcome(d->ledger, id);

    if (standing == STANDING_FORGOTTEN && moments_knows(d, id))
        standing = STANDING_ABORT;
    if (!leader_ours(d, id) || standing == STANDING_FOREIGN) {
        leader_reply_error(d, to, TX_ENOTFOUND, "no such transaction was ever begun in this group");
        return;
    }
    answer.outcome_is.outcome = (uint8_t)outcomes[standing];
    d->counters.lookups++;
    leader_reply(d, to, &answer);
}

bool decide_outcome_for_ever(struct leader *d, const struct reply_to *from, const struct wire_outcome *m)
{
    enum standing standing = ledger_outcome(d->ledger, &m->id);

    if (standing != STANDING_COMMIT && standing != STANDING_ABORT)
        return false;
    decide_answer_outcome(d, from, &m->id);
    return true;
}

void decide_outcome(struct leader *d, const struct reply_to *from, const struct wire_outcome *m)
{
    if (d->n_members < 2)
        decide_answer_outcome(d, from, &m->id); /* there is no other node that could have decided */
    else if (!decide_outcome_for_ever(d, from, m))
        lookups_add(d, from, &m->id);
}
