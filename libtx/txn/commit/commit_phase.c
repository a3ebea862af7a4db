/* commit_phase: the table of the client's transitions.
 *
 *   NEW ─▶ (IDENTIFY, CALLER, CHECK) ── rollback wanted ────────────▶ ROLLBACK ─▶ (HAND_OVER) ─▶ OVER
 *              │                                                         ▲
 *              ▼                                                         │
 *            VOTE ── refused ────────────────────────────────────────────┤
 *              ├── no writer, or a service ─▶ OVER                       │
 *              ├── one writer ─▶ SINGLE ── refused ──────────────────────┤
 *              │                   └── committed, or in doubt ─▶ OVER    │
 *              ├── can stage ───┐                                        │
 *     prepared │                │                                        │
 *   ═══════════╪════════════════╪═══ the decision may be requested ══════╪═══
 *              │                ▼                                        │
 *              │              STAGE ── refused ──────────────────────────┤
 *              │       prepared │ └── vote lost ──┐                      │
 *              ▼    no reply    ▼                 ▼                      │
 *           DECIDE ◀──────── CONFIRM           UNSTAGE                   │
 *              ├────────────────┴─────────────────┘                      │
 *              ├── ABORT, or no coordinator has the request ─────────────┘
 *              ├── in doubt ─▶ (EXPLAIN) ─▶ OVER
 *              ▼
 *           COMMIT ◀─▶ (YIELD)
 *              └─▶ (AWAIT) ─▶ OVER
 *
 * Phases in parentheses run only if needed. A transaction without a session stays above the double line, and
 * has SESSION in place of HAND_OVER. ◆ Below the double line, a rollback needs an ABORT, a branch that
 * has voted no, or the certainty that no coordinator has accepted a request. */
#include "libtx/txn/commit/commit_phase.h"

#include <stddef.h>

#define IN(phase) (1U << PHASE_##phase)

/* Sets of enum commit_decision. A new value is in none of them, so it allows no transition. */
enum {
    UNREQUESTED = 1 << DECISION_UNREQUESTED,
    IMPOSSIBLE = 1 << DECISION_IMPOSSIBLE,
    REQUESTED = 1 << DECISION_REQUESTED,
    STAGED = 1 << DECISION_STAGED,
    COMMITTED = 1 << DECISION_COMMIT,
    ABORTED = 1 << DECISION_ABORT,
    FORCED = 1 << DECISION_FORCED,
    ONE_PHASE = 1 << DECISION_ONE_PHASE,

    LOCAL = UNREQUESTED | IMPOSSIBLE,
    DECIDED = COMMITTED | ABORTED,
    MAY_COMMIT = REQUESTED | STAGED | COMMITTED,
    CANNOT_COMMIT = UNREQUESTED | ABORTED,
    NOT_COMMITTED = REQUESTED | STAGED | CANNOT_COMMIT,
};

static const struct phase_transition transitions[] = {
    {IN(NEW) | IN(IDENTIFY) | IN(CALLER), EVENT_IDENTITY_DUE, UNREQUESTED, PHASE_IDENTIFY,
     "a branch must not be prepared where no agent would find it"},
    {IN(NEW) | IN(IDENTIFY), EVENT_SLOW_SERVICE, UNREQUESTED, PHASE_CALLER, "the caller may have given up"},
    {IN(NEW) | IN(IDENTIFY) | IN(CALLER), EVENT_CHECK_DUE, LOCAL, PHASE_CHECK,
     "the program or its pool may have ended a branch"},
    {IN(NEW) | IN(IDENTIFY) | IN(CALLER) | IN(CHECK), EVENT_COMMIT_WANTED, LOCAL, PHASE_VOTE,
     "direct branches vote first"},
    {IN(NEW) | IN(CHECK), EVENT_ROLLBACK_WANTED, LOCAL, PHASE_ROLLBACK, "a rollback needs no vote"},

    {IN(VOTE), EVENT_REFUSED, LOCAL, PHASE_ROLLBACK, "a commit needs every vote, and none may be lost"},
    {IN(VOTE), EVENT_NO_WRITER, LOCAL, PHASE_OVER, "there is nothing to decide"},
    {IN(VOTE), EVENT_ONE_WRITER, LOCAL, PHASE_SINGLE, "one database is atomic without a coordinator"},
    {IN(VOTE), EVENT_CAN_STAGE, UNREQUESTED, PHASE_STAGE,
     "recovery could derive the outcome from the branches"},
    {IN(VOTE), EVENT_PREPARED, UNREQUESTED, PHASE_DECIDE, "the leader collects the remote votes, and decides"},
    {IN(VOTE), EVENT_SERVICE_PREPARED, UNREQUESTED, PHASE_OVER, "the service's caller requests the decision"},

    {IN(SINGLE), EVENT_DONE, ONE_PHASE, PHASE_OVER, "the database has committed"},
    {IN(SINGLE), EVENT_REFUSED, LOCAL, PHASE_ROLLBACK, "the database has not committed"},
    {IN(SINGLE), EVENT_NO_REPLY, LOCAL, PHASE_OVER, "in doubt: only the database knows"},

    {IN(STAGE), EVENT_PREPARED, UNREQUESTED, PHASE_CONFIRM, "the request to stage has not ended yet"},
    {IN(STAGE), EVENT_REFUSED, NOT_COMMITTED, PHASE_ROLLBACK, "recovery can never find that branch prepared"},
    {IN(STAGE), EVENT_REFUSED, FORCED, PHASE_ROLLBACK,
     "heuristic: committed by force, but a branch has voted no"},
    {IN(STAGE), EVENT_VOTE_LOST, CANNOT_COMMIT, PHASE_ROLLBACK, "recovery has no staged record to commit"},
    {IN(STAGE), EVENT_VOTE_LOST, MAY_COMMIT, PHASE_UNSTAGE, "recovery may find all prepared, and commit"},
    {IN(CONFIRM), EVENT_NO_REPLY, UNREQUESTED | REQUESTED, PHASE_DECIDE,
     "an ordinary decision is valid with or without the staged record"},

    {IN(DECIDE) | IN(CONFIRM) | IN(UNSTAGE), EVENT_DECIDED, COMMITTED, PHASE_COMMIT, "the commit is durable"},
    {IN(DECIDE) | IN(CONFIRM) | IN(UNSTAGE), EVENT_DECIDED, ABORTED, PHASE_ROLLBACK, "the abort is final"},
    {IN(DECIDE), EVENT_NO_REPLY, UNREQUESTED, PHASE_ROLLBACK, "no coordinator has the request"},
    {IN(DECIDE) | IN(CONFIRM), EVENT_SESSION_UNKNOWN, UNREQUESTED, PHASE_ROLLBACK,
     "the only attempt was refused"},
    {IN(DECIDE) | IN(UNSTAGE), EVENT_NO_REPLY, MAY_COMMIT, PHASE_OVER, "in doubt: the branches stay prepared"},
    {IN(DECIDE) | IN(CONFIRM) | IN(UNSTAGE), EVENT_SESSION_UNKNOWN, MAY_COMMIT, PHASE_OVER,
     "in doubt: the lost group may have committed"},
    {IN(DECIDE) | IN(UNSTAGE), EVENT_REMOTE_TIMEOUT, MAY_COMMIT, PHASE_EXPLAIN,
     "in doubt: the error should name who was late"},
    {IN(EXPLAIN), EVENT_DONE, MAY_COMMIT, PHASE_OVER, "in doubt: the look-up changes only the error's text"},

    /* A later reply cannot end phase two, even if it contradicts the COMMIT. */
    {IN(COMMIT), EVENT_AGENTS_FIRST, DECIDED, PHASE_YIELD, "agents have a lower rank, or a pooler may be full"},
    {IN(COMMIT) | IN(YIELD), EVENT_BRANCHES_REMAIN, DECIDED, PHASE_COMMIT,
     "the ranks commit one after another"},
    {IN(COMMIT), EVENT_AGENTS_FINISH, DECIDED, PHASE_AWAIT, "the caller must be able to read its writes"},
    {IN(COMMIT) | IN(AWAIT), EVENT_NOT_AWAITED, DECIDED, PHASE_OVER, "agents finish without the client"},
    {IN(COMMIT) | IN(YIELD) | IN(AWAIT), EVENT_DONE, DECIDED, PHASE_OVER, "every branch is finished"},
    {IN(AWAIT), EVENT_NO_REPLY, DECIDED, PHASE_OVER, "committed, but a branch is not finished yet"},

    {IN(ROLLBACK), EVENT_BRANCHES_REMAIN, NOT_COMMITTED | FORCED, PHASE_ROLLBACK,
     "pooled branches follow when the other locks are free"},
    {IN(ROLLBACK), EVENT_AGENTS_FINISH, NOT_COMMITTED | FORCED, PHASE_HAND_OVER,
     "a branch, a staged record or an open call may remain"},
    {IN(ROLLBACK), EVENT_DONE, CANNOT_COMMIT | IMPOSSIBLE, PHASE_OVER,
     "no request of this client is left undecided"},
    {IN(ROLLBACK), EVENT_SESSION_NEEDED, IMPOSSIBLE, PHASE_SESSION,
     "a retry without a session would fail again"},
    {IN(SESSION), EVENT_DONE, IMPOSSIBLE, PHASE_OVER, "the group has answered, or the connect timeout is over"},
    {IN(HAND_OVER), EVENT_DONE, NOT_COMMITTED, PHASE_OVER,
     "without a reply, the agents' scans discover the rest"},
    {IN(HAND_OVER), EVENT_DONE, FORCED, PHASE_OVER, "heuristic: committed by force, but rolled back here"},
};

const struct phase_transition *commit_phase_find(enum commit_phase phase, enum phase_event event,
                                                 enum commit_decision decision)
{
    for (size_t i = 0; i < sizeof transitions / sizeof *transitions; i++) {
        const struct phase_transition *t = &transitions[i];

        if (t->event == event && (t->phases & 1U << phase) != 0 && (t->decisions & 1U << decision) != 0)
            return t;
    }
    return NULL;
}
