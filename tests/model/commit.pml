/* The commit protocol of docs/internals/architecture.md: one transaction of one session, its branches, and everything that can
 * happen to it. README.md says what is left out and why; `check` runs every configuration.
 *
 *   -DN=2|3       branches
 *   -DREMOTE=n    the last n branches run through an agent; the others are direct
 *   -DEARLY       the last statement of a remote branch may prepare it, and the client passes its vote on
 *   -DREDIS       the last branch is in Redis, so it commits after the others (REMOTE >= 1)
 *   -DRANKED=i    branch i has a later rank than the others (not with REDIS or PARALLEL)
 *   -DPARALLEL    parallel commit: stage while preparing
 *   -DSTALE       a node that lags behind answers, too: a follower, or a leader that does not know it was deposed
 *   -DBY_HAND     somebody finishes a prepared branch by hand, once
 *   -DRESTORED    the log is lost once, and the group restarts from a backup that is older than the decision
 *   -DPRIVATE     the transaction has begun without a session, so agents ignore its branches (REMOTE=0)
 *   -DCOPIES      another copy of the client acknowledges the transaction at any time
 *   -DHOLD        somebody makes restore points; with -DSNAPSHOT, snapshots (N=2)
 *   -DLIVE        for liveness: a message is lost when its receiver crashes, until crashes stop
 *   -DFORGETFUL_CLIENT  a client in doubt stops asking, so only timeouts settle its branches
 *   -DBREAK_x     breaks rule x, with -DBROKEN
 *   -DWITHOUT_4   does not check property 4, to see what else breaks
 *
 * Messages are facts. Once sent, one may be received at any later time, any number of times, by any leader, or
 * never. So loss, delay, reordering and duplicates need no code of their own.
 */
#ifndef N
#define N 2
#endif
#ifndef REMOTE
#define REMOTE 0
#endif

#if N == 2
#define ALL(p)  (p(0) && p(1))
#define SOME(p) (p(0) || p(1))
#else
#define ALL(p)  (p(0) && p(1) && p(2))
#define SOME(p) (p(0) || p(1) || p(2))
#endif
hidden byte k;
#define EACH(set) k = 0; do :: k < N -> set; k++ :: else -> break od; k = 0

mtype = { NONE, COMMIT, ABORT, STAGED,                                         /* records and verdicts */
          OPEN, CLOSED, EXPIRED, FORGOTTEN,                                    /* sessions and lookups */
          ACTIVE, PREPARING, PREPARED, COMMITTED, ROLLED_BACK, EMPTY,          /* a branch in its database */
          YES, NO, LOST,                                                       /* votes */
          VOTING, ASKING, CARRYING_OUT, ROLLING_BACK, OVER, IN_DOUBT, TOO_LATE, DEAD,    /* the client */
          VOTES, DECIDING, RESOLVING };                                        /* the transaction at the leader */

/*
 * The ledger: the state of the applied log (coordinator/ledger/ledger.c). `log_known` means that the session
 * exists and its retention time is not over (ledger_known_session).
 */
mtype log_record = NONE;
mtype log_session = OPEN;
bool log_ended, log_acknowledged;
bool log_known = true;
#ifdef STALE /* the ledger of a lagging node */
mtype stale_record = NONE;
mtype stale_session = OPEN;
bool stale_acknowledged;
bool stale_known = true;
#endif
bool heuristic; /* a branch had a heuristic outcome, so the record waits for an operator */
#ifdef RESTORED
bool restored;
bool asked_lost;  /* the client had asked the lost group, which may have decided */
bool began_later; /* the databases prove that the transaction began after the restore (restore_xid.c) */
#else
#define restored false
#endif
#ifdef BY_HAND
bool named[N]; /* the ABORT record lists the branch with the proof from its vote */
bool by_scan;  /* a proposed ABORT lists only the branches that scans discovered */
#endif

/* Proposals that are in the log of some nodes, but not yet committed. */
bool propose_commit, propose_abort, propose_end;
#ifdef PARALLEL
bool propose_timeout; /* the leader's own ABORT, after a timeout or a request that it refuses */
#else
#define propose_timeout propose_abort
#endif

/* The leader's memory, lost by failover (coordinator/leader/txn). */
mtype flight = NONE;
bool asked_votes;

/* The state of each branch in its database, and the agents' scan results, orders and reports. */
mtype db[N] = PREPARING;
mtype vote[N] = NONE; /* kept by the client for a direct branch, by the agent for a remote one */
bool seen[N], do_commit[N], do_rollback[N], reported[N];

/* The client, and its messages. */
mtype client = VOTING;
bool ask_commit, ask_abort, tell_acknowledged, tell_resolved, tell_close;

#ifdef EARLY
bool early_vote[N]; /* the client has this remote branch's yes, and sends it with its request */
#define VOTES_VIA_CLIENT(i) (DIRECT(i) || early_vote[i])
#else
#define VOTES_VIA_CLIENT(i) DIRECT(i)
#endif

#ifdef PARALLEL
bool tell_stage, client_staged;
bool settling;               /* the leader has asked the agents to settle the staged branches */
bool is_there[N], is_not[N]; /* the agents' answers: prepared; not prepared and never will be */
#endif

#ifdef HOLD
bool marking;          /* the holder takes the marks */
bool holding;          /* the node that really leads holds commits back */
mtype backup = NONE;   /* the record in the ledger's backup */
mtype mark[N] = NONE;  /* the branch's state at its database's mark */
bool promised;         /* the application had been told COMMIT before the marks */
#endif

/* A hold delays STAGED and COMMIT records (commit_pause_delay()). */
#if !defined(HOLD) || defined(BREAK_NO_HOLD)
#define MAY_STAGE true
#else
#define MAY_STAGE (!holding)
#endif
#ifdef BREAK_STAGED_PASSES_HOLD
#define MAY_COMMIT (MAY_STAGE || log_record == STAGED)
#else
#define MAY_COMMIT MAY_STAGE
#endif

/* These variables exist only to state the properties. */
mtype told = NONE;  /* the outcome reported to the application, or to a later lookup */
mtype stood = NONE; /* the first verdict that the ledger recorded */
bool by_hand;
bool calm; /* no more crashes */

#define DIRECT(i) ((i) < N - REMOTE)

#ifdef REDIS
byte redis = N - 1; /* a variable, so that `check` recognizes the assertion of property 7 */
#endif
#ifdef RANKED
byte ranked = RANKED; /* the same for property 8 */
bool ranks_lost;      /* only with BREAK_RANKS_UNLOGGED */
#endif
/* Whether the leader has the transaction from the log. Only these two switches treat that case differently. */
#if defined(BREAK_REDIS_AT_ONCE) || defined(BREAK_REDIS_ADOPTED)
bool adopted;
#define ADOPT adopted = true
#else
#define ADOPT skip
#endif

/* ledger_branch_status(), ledger_outcome() */
#define presumed(l) (!l##_known || l##_session != OPEN || l##_acknowledged)
#ifdef BREAK_STAGED_IS_PRESUMED
#define stands(l) (l##_record == COMMIT || l##_record == ABORT)
#define STAGED_OUTCOME(l) (l##_session == OPEN -> OPEN : ABORT)
#else
#define stands(l) (l##_record != NONE)
#define STAGED_OUTCOME(l) OPEN
#endif
#define ledger_status(l) (stands(l) -> l##_record : (restored -> FORGOTTEN : (presumed(l) -> ABORT : OPEN)))

#ifdef BREAK_FORGOTTEN_IS_ABORT
#define NOT_KNOWN ABORT
#else
#define NOT_KNOWN FORGOTTEN
#endif
#ifdef BREAK_NO_RECORD_IS_ABORT
#define NOT_YET ABORT
#else
#define NOT_YET OPEN
#endif
#define without_record(l) \
    ((restored || !l##_known || l##_acknowledged) -> NOT_KNOWN : (l##_session == OPEN -> NOT_YET : ABORT))
#define outcome(l) (l##_record == STAGED -> STAGED_OUTCOME(l) : (l##_record != NONE -> l##_record : without_record(l)))

/* Checks properties 1 and 2. It runs whenever a branch or the reported outcome changes. */
#define IS_COMMITTED(i)   (db[i] == COMMITTED)
#define IS_ROLLED_BACK(i) (db[i] == ROLLED_BACK)
inline properties()
{
    assert(by_hand || !(SOME(IS_COMMITTED) && SOME(IS_ROLLED_BACK)));
    assert(by_hand || !(told == COMMIT && SOME(IS_ROLLED_BACK)));
    assert(by_hand || !(told == ABORT && SOME(IS_COMMITTED)))
}

/*
 * An extra assertion. It is off when a rule is broken, because that must violate one of the numbered
 * properties.
 */
#ifdef BROKEN
#define PRESUMABLY(what) skip
#else
#define PRESUMABLY(what) assert(what)
#endif

/* Property 4 */
#ifdef WITHOUT_4
#define SAME(before, v) skip
#else
#define SAME(before, v) assert(before == NONE || before == v)
#endif

inline tell(v)
{
    SAME(told, v);
    told = v;
    properties()
}

/* The log */

#ifdef BY_HAND
#define NAMED(i) named[i]
#else
#define NAMED(i) false
#endif
#define NAMED_COMMITTED(i) (NAMED(i) && IS_COMMITTED(i))

/* The conditions for dropping a record (ledger_decision_may_go()). */
#ifdef BREAK_DROP_UNRESOLVED
#define MAY_GO_RESOLVED true
#else
#define MAY_GO_RESOLVED log_ended
#endif
#ifdef BREAK_DROP_UNACKNOWLEDGED
#define MAY_GO_ANSWERED true
#elif defined(BREAK_NO_RETENTION)
#define MAY_GO_ANSWERED (log_acknowledged || log_session != OPEN)
#elif defined(BREAK_CLOSED_COMMIT_GOES)
#define MAY_GO_ANSWERED (log_acknowledged || !log_known || log_session == CLOSED)
#else
#define MAY_GO_ANSWERED (log_acknowledged || !log_known || (log_record == ABORT && log_session != OPEN))
#endif

inline settle()
{
    if
    :: (log_record == COMMIT || log_record == ABORT) && MAY_GO_RESOLVED && MAY_GO_ANSWERED && !heuristic ->
        /* A record must not be dropped while it shows the damage from a manual commit or rollback. */
        assert(!by_hand || (log_record == COMMIT -> ALL(IS_COMMITTED) : !SOME(NAMED_COMMITTED)));
        log_record = NONE;
        log_ended = false;
        flight = (flight == RESOLVING -> NONE : flight)
    :: else
    fi
}

inline make_record(v)
{
    SAME(stood, v); /* a decision never changes */
    stood = v;
    log_record = v
#ifdef BY_HAND
    ;
    EACH(named[k] = v == ABORT && !by_scan && DIRECT(k) && vote[k] == YES)
#endif
}

#ifdef BREAK_NO_FENCE
#define FENCED false
#else
#define FENCED (log_session != OPEN)
#endif

/* The agents' answers about staged branches matter only until the decision. */
#ifdef PARALLEL
#define LOOKS          (settling && log_record == STAGED)
#define forget_looks() EACH(is_there[k] = false); EACH(is_not[k] = false)
#else
#define forget_looks() skip
#endif

/* ledger_decide() and decisions_applied() */
inline ledger_decide(v)
{
    if
    :: log_record == COMMIT || log_record == ABORT ->
#ifdef BREAK_LAST_WINS
        make_record(v)
#else
        skip
#endif
    :: log_record == STAGED ->
        forget_looks();
#ifdef BREAK_FENCE_HITS_STAGED
        make_record((log_session == OPEN -> v : ABORT))
#else
        make_record(v)
#endif
#ifndef BREAK_DECIDED_ANEW
    :: log_record == NONE && log_known && log_acknowledged
#else
    :: false
#endif
    :: else ->
        if
        :: log_known && (v == ABORT || !FENCED) -> make_record(v)
        :: else
        fi
    fi;
    flight = ((log_record == COMMIT || log_record == ABORT) && !log_ended -> RESOLVING : NONE);
    settle()
}

/* transactions_session_over(): a transaction that still waits for votes is presumed aborted. */
inline session_over()
{
    flight = (flight == VOTES -> NONE : flight);
    settle()
}

#ifdef PARALLEL
/*
 * The leader proposed this ABORT before the transaction was staged. It may be staged by now, and reported as
 * committed. Then only the client, or a leader that has inspected the branches, may abort it.
 */
inline apply_timeout()
{
    if
#ifndef BREAK_TIMEOUT_HITS_STAGED
    :: log_record == STAGED -> flight = NONE
#endif
    :: else -> ledger_decide(ABORT)
    fi
}
#endif

active proctype Log()
{
end:
    do
    :: d_step { propose_commit -> propose_commit = false; ledger_decide(COMMIT) }
    :: d_step { propose_abort -> propose_abort = false; ledger_decide(ABORT) }
#ifdef PARALLEL
    :: d_step { propose_timeout -> propose_timeout = false; apply_timeout() }
#endif
    :: d_step { propose_end ->
            propose_end = false;
#ifndef BREAK_NO_END
            log_ended = log_ended || log_record == COMMIT || log_record == ABORT;
#endif
            flight = NONE;
            settle() }
    :: d_step { tell_acknowledged && log_known && !log_acknowledged -> log_acknowledged = true; settle() }
#ifdef COPIES
    /* acknowledge_skipped(): another copy of the client has skipped this number. */
    :: d_step { log_known && !log_acknowledged -> log_acknowledged = true; settle() }
#endif
    :: d_step { tell_close && log_session == OPEN -> log_session = CLOSED; session_over() }
    /* A session may expire while its client lives. For liveness, that stops when the crashes stop. */
#ifndef BREAK_NEVER_EXPIRES
    :: d_step { log_session == OPEN && (!calm || client == DEAD) -> log_session = EXPIRED; session_over() }
#endif
    :: d_step { log_session != OPEN && log_known -> log_known = false; settle() }
#ifdef PARALLEL
    :: d_step { MAY_STAGE && tell_stage && log_record == NONE && log_session == OPEN && log_known && !log_acknowledged ->
            log_record = STAGED }
#endif
#ifdef STALE
    :: d_step { stale_record != log_record || stale_session != log_session || stale_known != log_known ||
                stale_acknowledged != log_acknowledged ->
            stale_record = log_record;
            stale_session = log_session;
            stale_known = log_known;
            stale_acknowledged = log_acknowledged }
#endif
    od
}

/* The leader */

#ifdef BREAK_LOST_VOTE_IS_YES
#define VOTED_YES(i)      (VOTES_VIA_CLIENT(i) || vote[i] == YES || vote[i] == LOST)
#else
#define VOTED_YES(i)      (VOTES_VIA_CLIENT(i) || vote[i] == YES)
#endif
#define VOTED_NO(i)       (!DIRECT(i) && vote[i] == NO)
#define RESOLVED(i)       (reported[i] || (DIRECT(i) && tell_resolved) || (log_record == ABORT && VOTED_NO(i)))
#define SEEN(i)           seen[i]
#define NAMED_RESOLVED(i) (!NAMED(i) || RESOLVED(i))
#ifdef BY_HAND
#define BY_SCAN           by_scan = true
#else
#define BY_SCAN           skip
#endif
#ifdef PARALLEL
#define IS_THERE(i)       is_there[i]
#define IS_NOT(i)         is_not[i]
#endif

active proctype Leader()
{
end:
    do
    /* decide_request() */
    :: d_step { ask_commit && flight == NONE && ledger_status(log) == OPEN && !ALL(VOTES_VIA_CLIENT) ->
            flight = VOTES; asked_votes = true }
    :: d_step { MAY_COMMIT && ask_commit && flight == NONE &&
                (ledger_status(log) == OPEN && ALL(VOTES_VIA_CLIENT) || ledger_status(log) == STAGED) ->
            flight = DECIDING; propose_commit = true }
    :: d_step { ask_abort && (flight == NONE || flight == VOTES) &&
                (ledger_status(log) == OPEN || ledger_status(log) == STAGED) ->
            flight = DECIDING; propose_abort = true }
    /* commit_fsm_vote() and COMMIT_OVERDUE: a vote that does not arrive in time counts as a no. */
    :: d_step { MAY_COMMIT && flight == VOTES && ALL(VOTED_YES) -> flight = DECIDING; propose_commit = true }
#ifdef BREAK_SILENCE_IS_YES
    :: d_step { flight == VOTES && !SOME(VOTED_NO) -> flight = DECIDING; propose_commit = true }
#else
    :: d_step { flight == VOTES && (SOME(VOTED_NO) || !calm) -> flight = DECIDING; propose_abort = true }
#endif
    /* recovery.c, abort_old() and abort_silent(): a prepared branch has timed out, or its client is silent. */
#ifndef BREAK_NO_TIMEOUT
    :: d_step { SOME(SEEN) && flight == NONE && ledger_status(log) == OPEN ->
            flight = DECIDING; BY_SCAN; propose_timeout = true }
#endif
#ifdef RESTORED
    /* recovery.c, abort_later(): the lost group cannot have committed a transaction that began later. */
#ifdef BREAK_LOST_IS_ABORTED
    :: d_step { restored && SOME(SEEN) && flight == NONE && log_record == NONE ->
#else
    :: d_step { restored && began_later && SOME(SEEN) && flight == NONE && log_record == NONE ->
#endif
            flight = DECIDING; BY_SCAN; propose_abort = true }
#endif
    /* decisions_adopt() */
#ifndef BREAK_NO_ADOPTION
    :: d_step { flight == NONE && (log_record == COMMIT || log_record == ABORT) && !log_ended ->
            flight = RESOLVING; ADOPT }
#endif
    :: d_step { flight == RESOLVING && ALL(RESOLVED) && !propose_end -> propose_end = true }
    /* An ABORT record may list only the branches that scans discovered. */
    :: d_step { flight == RESOLVING && log_record == ABORT && ALL(NAMED_RESOLVED) && !propose_end && !calm ->
            propose_end = true }
#ifdef PARALLEL
    /* decide.c, refuse(): the leader refuses to stage, for example because it does not know a resource. */
    :: d_step { !calm && tell_stage && flight == NONE && ledger_status(log) == OPEN ->
            flight = DECIDING; propose_timeout = true }
    /*
     * parallel_commit.c: settling starts when the session ends or the transaction times out. That can happen at any
     * time, even while the client lives.
     */
#ifndef BREAK_NO_RECOVERY
    :: d_step { ledger_status(log) == STAGED && !settling -> settling = true }
#ifdef BREAK_SOME_PREPARED
    :: d_step { flight == NONE && ledger_status(log) == STAGED && SOME(IS_THERE) ->
#else
    :: d_step { MAY_COMMIT && flight == NONE && ledger_status(log) == STAGED && ALL(IS_THERE) ->
#endif
            flight = DECIDING; propose_commit = true }
    :: d_step { flight == NONE && ledger_status(log) == STAGED && SOME(IS_NOT) ->
            flight = DECIDING; propose_abort = true }
#endif
#ifdef BREAK_ABORT_UNSEEN
    :: d_step { SOME(SEEN) && flight == NONE && ledger_status(log) == STAGED -> flight = DECIDING; propose_abort = true }
#endif
#endif
    od
}

/* A branch: its database, the client's connection to it, and agents. */

inline commit_prepared(i)
{
    db[i] = COMMITTED;
#ifdef REDIS
    assert(i != redis || ALL(IS_COMMITTED) || by_hand); /* property 7 */
#endif
#ifdef RANKED
    assert(i != ranked || ALL(IS_COMMITTED) || by_hand); /* property 8 */
#endif
    properties()
}

inline roll_back(i)
{
    db[i] = ROLLED_BACK;
    properties()
}

#ifdef LIVE
#define FORGET(i) seen[i] = false; do_commit[i] = false; do_rollback[i] = false
#else
#define FORGET(i) skip
#endif

/* The client has committed the earlier ranks itself, or has the leader's report (commit_is_behind_agents()). */
#ifdef BREAK_RANKS_OVERTAKE
#define IS_KNOWN_AHEAD(j) (j == RANKED || !DIRECT(j) || IS_COMMITTED(j))
#else
#define IS_KNOWN_AHEAD(j) (j == RANKED || reported[j] || DIRECT(j) && IS_COMMITTED(j))
#endif
#ifdef RANKED
#define CLIENT_MAY_COMMIT(i) (i != RANKED || ALL(IS_KNOWN_AHEAD))
#else
#define CLIENT_MAY_COMMIT(i) true
#endif

proctype Database(byte i)
{
end:
    do
    /* A pending PREPARE succeeds or fails even if its sender has given up. Its answer may be lost. */
    :: d_step { db[i] == PREPARING ->
            db[i] = PREPARED; vote[i] = (vote[i] == NONE && !(DIRECT(i) && client == DEAD) -> YES : vote[i]) }
    :: d_step { db[i] == PREPARING ->
            vote[i] = (vote[i] == NONE && !(DIRECT(i) && client == DEAD) -> NO : vote[i]); roll_back(i) }
    :: d_step { DIRECT(i) && vote[i] == NONE && client == VOTING && !calm -> vote[i] = LOST }
    /*
     * The agent prepares a remote branch, or rolls it back if the application seems dead. After a restart, the
     * agent gets its vote from the database.
     */
    :: d_step { !DIRECT(i) && db[i] == ACTIVE && asked_votes -> db[i] = PREPARING }
    /* An open branch may be rolled back at any time and without a record, as after its client's silence. */
    :: d_step { !DIRECT(i) && db[i] == ACTIVE && (!calm || client != VOTING && client != ASKING) ->
            vote[i] = NO; roll_back(i) }
#ifdef PRIVATE
    /* The server rolls an unprepared branch back by itself when its connection ends. */
    :: d_step { db[i] == ACTIVE && client != VOTING -> roll_back(i) }
#ifdef BREAK_PRIVATE_PREPARED
    :: d_step { db[i] == ACTIVE && client == VOTING -> db[i] = PREPARING }
#endif
#endif
#ifdef EARLY
    /* A yes may reach the client late, when recovery has already rolled the branch back. */
    :: d_step { !DIRECT(i) && db[i] == ACTIVE && client == VOTING -> db[i] = PREPARING }
#ifdef BREAK_ROWS_ARE_YES
    :: d_step { !DIRECT(i) && !early_vote[i] && client == VOTING && vote[i] != NONE -> early_vote[i] = true }
#else
    :: d_step { !DIRECT(i) && !early_vote[i] && client == VOTING && vote[i] == YES -> early_vote[i] = true }
#endif
    /* The agent cannot know whether the leader has the vote, so it obeys the client's FINISH_ROLLBACK. */
    :: d_step { !DIRECT(i) && client == ROLLING_BACK && db[i] == PREPARED -> roll_back(i) }
#endif
#ifdef BREAK_VOTES_BLIND
    :: d_step { !DIRECT(i) && vote[i] == LOST -> vote[i] = YES }
#else
    :: d_step { !DIRECT(i) && vote[i] == LOST && db[i] == PREPARED -> vote[i] = YES }
#endif
    :: d_step { !DIRECT(i) && vote[i] == LOST && (db[i] == ROLLED_BACK || by_hand && db[i] == COMMITTED) ->
            vote[i] = NO }
    /* The client finishes its branches itself. */
    :: d_step { DIRECT(i) && client == CARRYING_OUT && db[i] == PREPARED && CLIENT_MAY_COMMIT(i) -> commit_prepared(i) }
    :: d_step { DIRECT(i) && client == ROLLING_BACK && db[i] == PREPARED && vote[i] == YES -> roll_back(i) }
    /* It may report each branch that it has committed (commit_list_finished()). */
#ifdef BREAK_LEFT_IS_FINISHED
    :: d_step { DIRECT(i) && client == CARRYING_OUT && !reported[i] -> reported[i] = true }
#else
    :: d_step { DIRECT(i) && client == CARRYING_OUT && db[i] == COMMITTED && !reported[i] -> reported[i] = true }
#endif
#ifdef BREAK_PHASE_TWO_EARLY
    :: d_step { client == OVER && told == COMMIT && db[i] == PREPARED -> commit_prepared(i) }
#endif
#ifdef BREAK_VOTE_LOST
    :: d_step { !calm && db[i] == PREPARED -> roll_back(i) }
#endif
#ifdef BY_HAND
    :: d_step { !by_hand && db[i] == PREPARED -> by_hand = true; roll_back(i) }
    :: d_step { !by_hand && db[i] == PREPARED -> by_hand = true; commit_prepared(i) }
#endif
    od
}

/*
 * A branch has committed despite ABORT (reports.c, apply_heuristic()). Besides deciding and staging, this is
 * the third way to create a record: it writes ABORT if there is none, unless the outcome is forgotten.
 */
inline note_heuristic()
{
    if
    :: log_record == COMMIT || log_record == ABORT -> heuristic = true
    :: log_record == NONE && outcome(log) == ABORT ->
        make_record(ABORT);
        log_ended = true;
        heuristic = true
    :: else
    fi
}

#ifdef BREAK_SCAN_ENDS
#define SCANS(i) (!reported[i])
#elif defined(BREAK_NO_SCAN) || defined(PRIVATE)
#define SCANS(i) false
#else
#define SCANS(i) true
#endif

/*
 * A Redis branch gets its order to commit only after all other branches are reported as finished. That holds for
 * the leader's own orders (MAY_ORDER), and for its answers to a scan (MAY_RECOVER). A branch of a later rank
 * waits in the same way.
 */
#ifdef BREAK_REDIS_HANDED_OVER
#define IS_AHEAD(j) (j == redis || RESOLVED(j) || DIRECT(j) && tell_acknowledged)
#elif defined(RANKED)
#define IS_AHEAD(j) (j == RANKED || RESOLVED(j))
#else
#define IS_AHEAD(j) (j == redis || RESOLVED(j))
#endif
#ifdef REDIS
#define IS_NEXT_IN_ORDER(i) (i != redis || ALL(IS_AHEAD))
#elif defined(RANKED) && !defined(BREAK_RANKS_UNSENT)
#define IS_NEXT_IN_ORDER(i) (i != RANKED || ALL(IS_AHEAD) || ranks_lost)
#else
#define IS_NEXT_IN_ORDER(i) true
#endif
#if defined(BREAK_REDIS_AT_ONCE)
#define MAY_ORDER(i) (IS_NEXT_IN_ORDER(i) || !adopted)
#elif defined(BREAK_REDIS_ADOPTED)
#define MAY_ORDER(i) (IS_NEXT_IN_ORDER(i) || adopted)
#else
#define MAY_ORDER(i) IS_NEXT_IN_ORDER(i)
#endif
#ifdef BREAK_REDIS_SCANNED
#define MAY_RECOVER(i) true
#else
#define MAY_RECOVER(i) (IS_NEXT_IN_ORDER(i) || log_ended)
#endif

/* do_commit and do_rollback are the orders that an agent has received from the leader or from a deposed one. */
proctype Agent(byte i)
{
end:
    do
    :: d_step { db[i] == PREPARED && !seen[i] && SCANS(i) -> seen[i] = true }
    :: d_step { (seen[i] && MAY_RECOVER(i) || flight == RESOLVING && !reported[i] && MAY_ORDER(i)) &&
                ledger_status(log) == COMMIT && !do_commit[i] ->
            do_commit[i] = true }
    :: d_step { (seen[i] || flight == RESOLVING && !reported[i]) && ledger_status(log) == ABORT && !do_rollback[i] ->
            do_rollback[i] = true }
#ifdef BREAK_PRESUME_OPEN
    :: d_step { seen[i] && log_record == NONE && !do_rollback[i] -> do_rollback[i] = true }
#endif
#ifdef STALE
    :: d_step { seen[i] && MAY_RECOVER(i) && ledger_status(stale) == COMMIT && !do_commit[i] -> do_commit[i] = true }
    :: d_step { seen[i] && ledger_status(stale) == ABORT && !do_rollback[i] -> do_rollback[i] = true }
#endif
    /* COMMIT PREPARED. If the branch is not found, pg_xact_status() gives its outcome (prepared_outcome.c). */
    :: d_step { do_commit[i] && db[i] == PREPARED -> commit_prepared(i); reported[i] = true; FORGET(i) }
    :: d_step { do_commit[i] && db[i] == COMMITTED && (!reported[i] || seen[i]) -> reported[i] = true; FORGET(i) }
    :: d_step { do_commit[i] && db[i] == ROLLED_BACK && !reported[i] ->
            PRESUMABLY(by_hand);
#ifndef BREAK_NOT_FOUND_IS_SUCCESS
            heuristic = heuristic || log_record != NONE;
#endif
            reported[i] = true; FORGET(i) }
#ifdef BREAK_PREPARE_EMPTY
    :: d_step { do_commit[i] && db[i] == EMPTY -> db[i] = ROLLED_BACK; properties(); reported[i] = true }
#endif
    /* ROLLBACK PREPARED. A missing branch was never prepared, is finished, or has a PREPARE still pending. */
    :: d_step { do_rollback[i] && (db[i] == PREPARED || db[i] == ACTIVE) ->
            roll_back(i); reported[i] = true; FORGET(i) }
    :: d_step { do_rollback[i] && db[i] != PREPARED && db[i] != ACTIVE && (!reported[i] || seen[i]) ->
            /* The branch may belong to a commit whose record was dropped (reports.c, was_forgotten()). */
            PRESUMABLY(db[i] != COMMITTED || by_hand || restored || !log_known || log_acknowledged);
#ifndef BREAK_NOT_FOUND_IS_ROLLED_BACK
            if
            :: db[i] == COMMITTED -> note_heuristic()
            :: else
            fi;
#endif
            reported[i] = true; FORGET(i) }
#ifdef PARALLEL
    /*
     * TASK_RESOLVE_STAGED. The agent first terminates the backend if it has not prepared, even if the order arrives
     * after the decision. Then it looks for the branch. Scans report prepared branches in the same way.
     */
    :: d_step { LOOKS && db[i] == PREPARED && !is_there[i] -> is_there[i] = true }
    :: d_step { LOOKS && (db[i] == COMMITTED || db[i] == ROLLED_BACK) && !is_not[i] -> is_not[i] = true }
#ifdef BREAK_BACKEND_LIVES
    :: d_step { LOOKS && db[i] == PREPARING && !is_not[i] -> is_not[i] = true }
#else
    :: d_step { settling && db[i] == PREPARING ->
            is_not[i] = log_record == STAGED; vote[i] = (client == VOTING && vote[i] == NONE -> LOST : vote[i]); roll_back(i) }
#endif
#ifdef BREAK_PREPARE_EMPTY
    :: d_step { LOOKS && db[i] == ROLLED_BACK -> db[i] = EMPTY; is_not[i] = true }
    :: d_step { LOOKS && db[i] == EMPTY && !is_there[i] -> is_there[i] = true }
#endif
#endif
    od
}

/* The client */

#define DIRECT_YES(i)     (!DIRECT(i) || vote[i] == YES)
#define DIRECT_NO(i)      (DIRECT(i) && vote[i] == NO)
#define DIRECT_LOST(i)    (DIRECT(i) && vote[i] == LOST)
#define DIRECT_VOTED(i)   (!DIRECT(i) || vote[i] != NONE)
#define DIRECT_DONE(i)    (!DIRECT(i) || db[i] == COMMITTED)
#define DIRECT_UNDONE(i)  (DIRECT(i) && db[i] == PREPARED)
#ifdef BREAK_NOT_FOUND_IS_ROLLED_BACK
#define DIRECT_GONE(i)    false
#else
#define DIRECT_GONE(i)    (DIRECT(i) && db[i] == COMMITTED)
#endif
#define NOT_NO(i)         (!DIRECT(i) || vote[i] == YES || vote[i] == LOST)

/* Clears the votes that the client no longer needs, to reduce the number of states. */
inline client_over(state)
{
    client = state;
#ifndef BY_HAND
    EACH(vote[k] = (DIRECT(k) -> NONE : vote[k]))
#endif
}

inline acknowledge(resolved)
{
    tell_acknowledged = true;
    tell_resolved = resolved;
    client_over(OVER)
}

#ifdef STALE
#define ANSWERED(v) (outcome(log) == v || outcome(stale) == v)
#define IS_STAGED   (log_record == STAGED || stale_record == STAGED)
#else
#define ANSWERED(v) (outcome(log) == v)
#define IS_STAGED   (log_record == STAGED)
#endif

#define IS_UNPREPARED(i) (db[i] == ACTIVE)

active proctype Client()
{
end:
    do
#ifdef PRIVATE
    /* commit_refuse_for_outage() */
    :: d_step { client == VOTING && ALL(IS_UNPREPARED) -> client = ROLLING_BACK; tell(ABORT) }
#endif
    /* commit_step_vote() */
#if defined(BREAK_ASK_EARLY)
    :: d_step { client == VOTING && SOME(DIRECT_YES) -> client = ASKING; ask_commit = true }
#elif defined(BREAK_LOST_IS_YES)
    :: d_step { client == VOTING && ALL(NOT_NO) -> client = ASKING; ask_commit = true }
#else
    :: d_step { client == VOTING && ALL(DIRECT_YES) -> client = ASKING; ask_commit = true }
#endif
#ifndef PARALLEL
    :: d_step { client == VOTING && ALL(DIRECT_VOTED) && (SOME(DIRECT_NO) || SOME(DIRECT_LOST)) ->
            client = ROLLING_BACK; ask_abort = SOME(DIRECT_LOST); tell(ABORT) }
#else
    :: d_step { client == VOTING && !client_staged && IS_STAGED -> client_staged = true }
    /*
     * A staged transaction is committed once all branches are prepared. The client acknowledges; agents finish.
     */
#ifdef BREAK_TELL_UNSTAGED
    :: d_step { client == VOTING && ALL(DIRECT_YES) ->
#else
    :: d_step { client == VOTING && client_staged && ALL(DIRECT_YES) ->
#endif
            ask_commit = true; tell(COMMIT); acknowledge(false) }
    /* A single no rules out a commit. A lost vote may have been a yes, so the log must decide. */
    :: d_step { client == VOTING && SOME(DIRECT_NO) -> client = ROLLING_BACK; ask_abort = true; tell(ABORT) }
#ifdef BREAK_LOST_IS_NO
    :: d_step { client == VOTING && SOME(DIRECT_LOST) -> client = ROLLING_BACK; ask_abort = true; tell(ABORT) }
#else
    :: d_step { client == VOTING && SOME(DIRECT_LOST) -> client = ASKING; ask_abort = true }
#endif
#endif
    /* commit_step_decide() */
    :: d_step { client == ASKING && ANSWERED(COMMIT) -> client = CARRYING_OUT; tell(COMMIT) }
    :: d_step { client == ASKING && ANSWERED(ABORT) -> client = ROLLING_BACK; tell(ABORT) }
#ifdef BREAK_ANSWER_BEFORE_LOG
    :: d_step { client == ASKING && propose_commit -> client = CARRYING_OUT; tell(COMMIT) }
#endif
#ifdef RESTORED
    /* commit_was_taken(): the restored group does not know the session, so it has accepted no request. */
#ifdef BREAK_REFUSED_IS_ABORT
    :: d_step { client == ASKING && restored -> client = ROLLING_BACK; tell(ABORT) }
#else
    :: d_step { client == ASKING && restored && !asked_lost -> client = ROLLING_BACK; tell(ABORT) }
#endif
#endif
#ifdef COPIES
    /* commit_take_forgotten(): the first attempt is refused, and so has had no effect. A refused request to stage
     * is left out. */
#ifdef BREAK_FORGOTTEN_RESEND
    :: d_step { client == ASKING && outcome(log) == FORGOTTEN -> client = ROLLING_BACK; tell(ABORT) }
#elif !defined(PARALLEL)
    :: d_step { client == VOTING && ALL(DIRECT_YES) && outcome(log) == FORGOTTEN -> client = ROLLING_BACK; tell(ABORT) }
#endif
#endif
#ifndef PARALLEL
    /* rpc_count_refusal(): no copy of the request was sent, or each was answered with "not proposed". Then it
     * has never become a fact for a leader. */
    :: d_step { client == VOTING && ALL(DIRECT_YES) -> client = ROLLING_BACK; tell(ABORT) }
#endif
#ifdef BREAK_DEPOSED_UNPROPOSED
    :: d_step { client == ASKING && flight != NONE -> client = ROLLING_BACK; ask_commit = false; tell(ABORT) }
#endif
#ifdef BREAK_CLIENT_GIVES_UP
    :: d_step { client == ASKING -> client = ROLLING_BACK; tell(ABORT) }
#endif
    /* The library goes on asking (commit_undecided()), until it has an answer or it is too late for one. */
    :: d_step { client == ASKING && !calm -> client_over(IN_DOUBT) }
    :: d_step { (client == ASKING || client == IN_DOUBT) && ANSWERED(FORGOTTEN) -> client_over(TOO_LATE) }
    /* commit_release(); branches may be left to agents (DECISION_LOGGED, or the connection is gone) */
    :: d_step { client == CARRYING_OUT -> acknowledge(ALL(DIRECT_DONE)) }
    :: d_step { client == ROLLING_BACK ->
            acknowledge(!SOME(DIRECT_UNDONE) && !SOME(DIRECT_LOST) && !SOME(DIRECT_GONE)) }
    /* ROLLBACK PREPARED found nothing (commit_refused()), so the client asks the leader to record ABORT. */
    :: d_step { client == ROLLING_BACK && SOME(DIRECT_GONE) && !ask_abort -> ask_abort = true }
    :: d_step { client == OVER && !tell_close -> tell_close = true }
    /* The client asks again: on any node, after any failover, or as another process after a crash. */
    :: d_step { (client == OVER || client == IN_DOUBT || client == DEAD) && told != COMMIT && ANSWERED(COMMIT) ->
            tell(COMMIT) }
    :: d_step { (client == OVER || client == IN_DOUBT || client == DEAD) && told != ABORT && ANSWERED(ABORT) ->
            tell(ABORT) }
    od
}

/* A restore point or a snapshot (coordinator/leader/pause/commit_pause.c) */

#ifdef HOLD
#ifdef BREAK_HOLD_UNAPPLIED
#define APPLIED true
#else
#define APPLIED (!propose_commit)
#endif
#if !defined(SNAPSHOT) || defined(BREAK_HOLD_UNFINISHED)
#define FINISHED true
#else
#define FINISHED (log_record != STAGED && (log_record != COMMIT || log_ended || ALL(RESOLVED)))
#endif
#ifdef BREAK_LATE_BACKUP
#define BACKUP log_record
#else
#define BACKUP backup
#endif

#define MARKED(i)          (mark[i] != NONE)
#define MARKED_PREPARED(i) (mark[i] == PREPARED)
#define AT_MARK(i)         (db[i] == COMMITTED || db[i] == PREPARED -> db[i] : ROLLED_BACK)
/* INCLUDED: a snapshot's reader sees the branch, or the branch is committed after a restore and recovery. */
#ifdef SNAPSHOT
#define INCLUDED(i) (mark[i] == COMMITTED)
#else
#define INCLUDED(i) \
    (mark[i] == COMMITTED || mark[i] == PREPARED && (BACKUP == COMMIT || BACKUP == STAGED && ALL(MARKED_PREPARED)))
#endif

/* Takes the last mark, confirms the hold and checks property 5. */
inline confirm(i)
{
    mark[i] = AT_MARK(i);
    assert(INCLUDED(0) == INCLUDED(1) && (INCLUDED(0) || !promised));
    marking = false; holding = false; promised = false; backup = NONE;
    EACH(mark[k] = NONE)
}

active proctype Holder()
{
end:
    do
    /* The hold takes effect. Holding commits earlier would only delay steps, which the model allows anyway. */
    :: d_step { !marking && APPLIED && FINISHED ->
            marking = true; holding = true;
            promised = told == COMMIT; backup = (log_record == ABORT -> NONE : log_record) }
    :: d_step { marking && !SOME(MARKED) -> mark[0] = AT_MARK(0) }
    :: d_step { MARKED(0) -> confirm(1) }
#if REMOTE == 1 /* otherwise the two branches are alike */
    :: d_step { marking && !SOME(MARKED) -> mark[1] = AT_MARK(1) }
    :: d_step { MARKED(1) -> confirm(0) }
#endif
    /* The hold has expired, or another node leads, and the holder does not know it. Such a hold is never confirmed, so
     * its marks matter only if that rule is broken. */
#ifdef BREAK_HOLD_UNCONFIRMED
    :: d_step { holding -> holding = false }
#endif
    od
}
#endif

/* Faults */

inline restart_agent(i)
{
    FORGET(i);
    reported[i] = false;
    vote[i] = (!DIRECT(i) && vote[i] != NONE -> LOST : vote[i])
}

#if defined(PARALLEL) && defined(LIVE)
#define FORGETFUL settling
#else
#define FORGETFUL false
#endif

inline failover()
{
    flight = NONE;
#ifdef BREAK_RANKS_UNLOGGED
    ranks_lost = stood == COMMIT;
#endif
#ifdef LIVE
    tell_resolved = false;
    asked_votes = false;
#if defined(BREAK_DOUBT_WAITS) || defined(FORGETFUL_CLIENT)
    ask_commit = ask_commit && client == ASKING;
#else
    /* a client without an answer retries */
    ask_commit = ask_commit && (client == ASKING || client == IN_DOUBT);
#endif
    ask_abort = ask_abort && (client == ASKING || client == ROLLING_BACK);
    EACH(reported[k] = false);
#ifdef PARALLEL
    settling = false;
    EACH(is_there[k] = false);
    EACH(is_not[k] = false);
#endif
#endif
}

#ifdef BREAK_LOST_PROPOSAL_WAITS
#define PROPOSAL_LOST skip
#else
#define PROPOSAL_LOST failover()
#endif

active proctype Crashes()
{
end:
    do
#ifdef LIVE
    :: d_step { !calm && client != DEAD ->
            ask_commit = false; ask_abort = false;
            tell_acknowledged = false; tell_resolved = false; tell_close = false;
            client_over(DEAD) }
#else
    :: d_step { !calm && client != OVER && client != DEAD -> client_over(DEAD) }
#endif
    /* Failover: the leader's memory is lost; what it proposed is lost, or committed later. */
    :: d_step { !calm && (flight != NONE || FORGETFUL) -> failover() }
    :: d_step { !calm && propose_commit -> propose_commit = false; PROPOSAL_LOST }
    :: d_step { !calm && propose_abort -> propose_abort = false; PROPOSAL_LOST }
#ifdef PARALLEL
    :: d_step { !calm && propose_timeout -> propose_timeout = false; PROPOSAL_LOST }
#endif
    :: d_step { !calm && propose_end -> propose_end = false; PROPOSAL_LOST }
#ifndef LIVE
    /* An agent restarts. Only the loss of its vote matters, since its other messages may be repeated anyway. */
    :: d_step { !calm && !DIRECT(N - 1) && (vote[N - 1] == YES || vote[N - 1] == NO) -> restart_agent(N - 1) }
#else
    :: d_step { !calm && (seen[0] || do_commit[0] || do_rollback[0] || reported[0]) -> restart_agent(0) }
    :: d_step { !calm && (seen[1] || do_commit[1] || do_rollback[1] || reported[1]) -> restart_agent(1) }
#if N > 2
    :: d_step { !calm && (seen[2] || do_commit[2] || do_rollback[2] || reported[2]) -> restart_agent(2) }
#endif
#endif
    :: calm -> break
    od
}

#ifdef RESTORED
#define IS_NEW(i) (db[i] == PREPARING || db[i] == ACTIVE)

/*
 * The group is restored, and an operator confirms that the original is gone. Agents keep their orders, and
 * requests that were sent to the lost group are refused.
 */
active proctype Restore()
{
#ifdef BREAK_UNCONFIRMED_ABORTS
    /* restore_xid_tick(): the new group notes the xids while the original still runs. */
    began_later = client == VOTING && log_record == NONE && ALL(IS_NEW);
#endif
end:
    d_step {
        !calm ->
        restored = true;
#ifndef BREAK_UNCONFIRMED_ABORTS
        began_later = client == VOTING && log_record == NONE && ALL(IS_NEW);
#endif
        asked_lost = ask_commit || ask_abort || log_record != NONE;
        ask_commit = false; ask_abort = false;
        propose_commit = false; propose_abort = false; propose_end = false;
        log_record = NONE; log_ended = false; log_acknowledged = false;
        log_session = EXPIRED;
        flight = NONE;
        asked_votes = false
    }
}

/* A transaction that began before the restore is left to an operator. */
#define OPERATORS (restored && !began_later)
#else
#define OPERATORS false
#endif

#define IS_SETTLED(i) (db[i] == COMMITTED || db[i] == ROLLED_BACK)

#ifdef LIVE
active proctype Calm()
{
    calm = true;
    do
    :: timeout /* repeats the final state forever */
    od
}

/* Property 3. */
ltl settled { <> ALL(IS_SETTLED) }
/*
 * A live client eventually gets an answer. The ledger eventually becomes empty, unless a client neither
 * acknowledges nor exits, or a hazard waits for an operator.
 */
ltl answered { <> (told != NONE || client == DEAD || client == TOO_LATE) }
ltl forgotten { <> (client == IN_DOUBT || [] (log_record == NONE)) }
#else
/* Checks that no branch is in doubt when no process can take another step. */
active proctype Stuck()
{
end:
    timeout -> assert(ALL(IS_SETTLED) || OPERATORS)
}
#endif

init
{
    atomic {
#ifdef PRIVATE
        EACH(db[k] = ACTIVE);
#else
        EACH(db[k] = (DIRECT(k) -> PREPARING : ACTIVE));
#endif
#ifdef PARALLEL
        tell_stage = true;
#endif
        run Database(0); run Agent(0);
        run Database(1); run Agent(1);
#if N > 2
        run Database(2); run Agent(2);
#endif
    }
}
