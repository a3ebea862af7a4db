/* A server that lacks commits: one branch of a committed or aborted transaction, a primary, and a copy of it that
 * stopped following at some time. Either may answer for the resource at any time, through the same agent or
 * through one each. See README.md.
 *
 * commit.pml shows that the other branches follow the decision, so this model assumes it.
 *
 * The first part assumes that the leader hears of every reconnect, and that a check and its rollback meet the same
 * server. The second part (-DGATE) has the rules that make this true. */

#ifndef GATE

#define PRIMARY 0
#define COPY 1
#define PREPARED 1
#define COMMITTED 2
#define ROLLED_BACK 3

/* The servers */
byte branch[2] = PREPARED;
byte answering = PRIMARY;
bool follows = true;

/* The ledger */
bool is_commit, has_record;
byte position = PRIMARY; /* the server in the position */
bool is_in_position;     /* the position's commit is this branch */
bool has_problem;
bool is_given_up;

bool has_order; /* an agent retries the commit */
bool is_redone; /* an operator has made the branch's change by hand */

/* The leader */
bool is_reported;   /* an agent has reported the branch as committed */
bool is_reference;  /* the branch is the reference commit, which the next check looks for */
bool has_passed[2]; /* the agent that reaches this server has passed a check */
bool is_covered;    /* the reported commit needs no further check */

inline finish(server, how) {
    assert((is_commit && !is_redone) == (how == COMMITTED)); /* property 1 */
    branch[server] = how
}

/* lineage.c, check_judge(), with the agent's answer. A server other than the position's passes only after a
 * scan has found no finished branch prepared there. */
#define LACKS (position == COPY && answering == PRIMARY || is_in_position && branch[answering] != COMMITTED)
#define LACKS_REFERENCE (is_reference && branch[answering] != COMMITTED)
#ifdef BREAK_SUCCESSOR_UNSCANNED
#define SAW_FINISHED false
#else
#define SAW_FINISHED (position != answering && (!has_record || is_reported) && branch[answering] == PREPARED)
#endif
#define PASSES (!has_problem && !LACKS && !LACKS_REFERENCE && !SAW_FINISHED)

#ifdef BREAK_SERVER_UNCHECKED
#define MAY_PRESUME true
#else
#define MAY_PRESUME (PASSES && position == answering)
#endif

#ifdef BREAK_AGENT_UNCHECKED
#define ROLLS_BACK (1 - answering)
#else
#define ROLLS_BACK answering
#endif

#ifdef BREAK_CHECK_SHARED
#define IS_CHECKED (has_passed[PRIMARY] || has_passed[COPY])
#else
#define IS_CHECKED has_passed[answering]
#endif

/* lineage.c, check_pass(): once a new server passes, the other agents' earlier checks no longer count. */
inline pass() {
#ifndef BREAK_OLD_CHECK_COUNTS
    has_passed[1 - answering] = false;
#endif
    has_passed[answering] = true;
    is_covered = true
}

inline forget_checks() {
    has_passed[PRIMARY] = false;
    has_passed[COPY] = false
}

#ifdef BREAK_END_BEFORE_POSITION
#define MAY_END true
#else
#define MAY_END (is_covered || has_problem)
#endif

#ifdef BREAK_GIVEN_UP_FORGOTTEN
#define IS_REMEMBERED false
#else
#define IS_REMEMBERED is_given_up
#endif

#ifdef BREAK_GIVEN_UP_COMMITS
#define CHOICE COMMITTED
#else
#define CHOICE (is_redone -> ROLLED_BACK : COMMITTED)
#endif

#ifdef BREAK_COMMIT_SURVIVES
#define ORDER_AFTER_OUTAGE has_order
#else
#define ORDER_AFTER_OUTAGE false
#endif

active proctype world() {
    if
    :: is_commit = true; has_record = true
    :: skip
    fi;
end:
    do
    /* The copy replays the primary, or stops for good. It stops at the latest when it is promoted. */
    :: atomic { follows -> branch[COPY] = branch[PRIMARY] }
    :: atomic { answering = 1 - answering; follows = false; forget_checks() }
    /* Another agent acts, which has been connected to the other server all along. */
    :: atomic { answering = 1 - answering; follows = false }
    /* An agent commits the branch, or finds it committed. A check that began earlier does not count for a new
     * server; on the same one, the branch need not become the position's commit. */
    :: atomic { has_record -> finish(answering, COMMITTED); is_reported = true; is_reference = true;
                is_covered = IS_CHECKED }
    :: atomic { is_reference && is_covered -> is_reference = false }
    /* A check */
    :: atomic { PASSES -> position = answering; is_in_position = is_in_position || is_reference; pass() }
    :: atomic { !has_problem && !PASSES -> has_problem = true }
    /* The end record, and the client's acknowledgement */
    :: atomic { has_record && is_reported && MAY_END -> has_record = false }
    /* A new leader */
    :: atomic { is_reported = false; is_reference = false; is_covered = false; forget_checks() }
    /* An agent gets the order to commit, and succeeds only later. */
    :: atomic { has_record -> has_order = true }
    :: atomic { has_order && branch[answering] == PREPARED -> finish(answering, COMMITTED); has_order = false }
    /* During an outage, an operator gives the branch up and forgets the record. The operator may then redo the change,
     * and remove the resource with its position. Either server may still return, and the operator chooses its outcome. */
    :: atomic { has_record -> is_given_up = true; has_record = false; has_order = ORDER_AFTER_OUTAGE }
    :: atomic { is_given_up && branch[answering] == PREPARED -> is_redone = true }
    :: atomic { is_given_up -> position = answering; is_in_position = false; has_problem = false }
    :: atomic { IS_REMEMBERED && branch[answering] == PREPARED -> finish(answering, CHOICE) }
    /* Presumed abort */
    :: atomic { !has_record && !IS_REMEMBERED && branch[ROLLS_BACK] == PREPARED && MAY_PRESUME -> finish(ROLLS_BACK, ROLLED_BACK) }
    od
}

#else

/* Two agents reconnect between the right server and a wrong one. The wrong one still has a committed and forgotten
 * branch prepared, lacks a staged branch, and lacks the position's commit if there is a position. */

#define NOWHERE 0
#define RIGHT 1
#define WRONG 2

#define UNCHECKED 0
#define PRIMARY 1
#define BEHIND 2
#define OTHER 3

bool has_position;

/* The agents */
byte reached[2], gate[2];

/* The leader. Generations are only ever compared with the agent's present one, so a bit stands for each. */
byte primary, reported[2], verdict[2];
bool is_current[2], is_barred[2];

/* Messages to agent 1, which may arrive late and twice. Agent 0 gets its verdicts directly. */
byte sent;
bool is_sent_current, has_rollback, is_rollback_current;

/* For the properties: without a position, nothing speaks against a server that was never seen beside the right one. */
bool is_excused, was_refused[2];

#ifdef BREAK_GATE_OPEN
#define MAY_BEGIN (gate[a] == PRIMARY || gate[a] == UNCHECKED)
#else
#define MAY_BEGIN (gate[a] == PRIMARY)
#endif

#define MAY_FINISH (gate[a] == PRIMARY || gate[a] == BEHIND)

#ifdef BREAK_BEHIND_SETTLES
#define MAY_SETTLE MAY_FINISH
#else
#define MAY_SETTLE (gate[a] == PRIMARY)
#endif

#ifdef BREAK_RECONNECT_UNSEEN
#define IS_NOTICED(server) (reached[a] == NOWHERE || server == NOWHERE)
#else
#define IS_NOTICED(server) true
#endif

#ifdef BREAK_OLD_VERDICT_COUNTS
#define VERDICT_COUNTS true
#else
#define VERDICT_COUNTS is_sent_current
#endif

#ifdef BREAK_ROLLBACK_SURVIVES
#define ROLLBACK_COUNTS true
#else
#define ROLLBACK_COUNTS is_rollback_current
#endif

#ifdef BREAK_BEHIND_BEGINS
#define LACKS false
#else
#define LACKS (has_position && reported[a] == WRONG)
#endif

#ifdef BREAK_SECOND_SERVER
#define HAS_RIVAL false
#else
#define HAS_RIVAL (verdict[1 - a] == PRIMARY)
#endif

#ifdef BREAK_BAR_FORGOTTEN
#define IS_BARRED false
#else
#define IS_BARRED is_barred[a]
#endif

/* gate.c */
inline connect(server) {
    if
    :: IS_NOTICED(server) ->
        gate[a] = UNCHECKED;
        is_current[a] = false;
        is_sent_current = is_sent_current && a == 0;
        is_rollback_current = is_rollback_current && a == 0
    :: else
    fi;
    reached[a] = server
}

/* primary.c, take_generation(). A new leader inherits the agent's verdict. */
inline report() {
    is_barred[a] = gate[a] == OTHER || is_barred[a] && reported[a] == reached[a];
    was_refused[a] = was_refused[a] && reported[a] == reached[a];
    reported[a] = reached[a];
    is_current[a] = true;
    verdict[a] = UNCHECKED;
    primary = (primary == NOWHERE && gate[a] == PRIMARY -> reached[a] : primary)
}

/* primary.c, judge(). An agent answers a question only for its present generation. */
inline judge() {
    if
    :: reported[a] == primary -> verdict[a] = PRIMARY; is_barred[a] = false; was_refused[a] = false
    :: reported[a] != primary && (IS_BARRED || HAS_RIVAL && is_current[1 - a]) ->
        verdict[a] = OTHER; is_barred[a] = true; was_refused[a] = true
    :: reported[a] != primary && !IS_BARRED && !HAS_RIVAL && LACKS && is_current[a] -> verdict[a] = BEHIND
    :: reported[a] != primary && !IS_BARRED && !HAS_RIVAL && !LACKS ->
        is_excused = is_excused ||
                     reported[a] == WRONG && !has_position && verdict[1 - a] != PRIMARY && !was_refused[a];
        primary = reported[a];
        verdict[a] = PRIMARY;
        verdict[1 - a] = (verdict[1 - a] == OTHER -> OTHER : UNCHECKED)
    :: else
    fi
}

inline forget(agent) {
    reported[agent] = NOWHERE;
    verdict[agent] = UNCHECKED;
    is_current[agent] = false;
    is_barred[agent] = false;
    was_refused[agent] = false
}

proctype agent(bit a) {
end:
    do
    :: atomic { reached[a] != NOWHERE -> connect(NOWHERE) }
    :: atomic { reached[a] != RIGHT -> connect(RIGHT) }
    :: atomic { reached[a] != WRONG -> connect(WRONG) }
    :: atomic { !is_current[a] -> report() }
    :: atomic { reported[a] != NOWHERE && verdict[a] != PRIMARY -> judge() }
    :: atomic { a == 0 && is_current[a] -> gate[a] = verdict[a] }
    :: atomic { a == 1 -> sent = verdict[a]; is_sent_current = is_current[a] }
    :: atomic { a == 1 && VERDICT_COUNTS -> gate[a] = sent }
    /* A late scan has reported the forgotten branch, and the right server has passed the check. */
    :: atomic { a == 1 && is_current[a] && reached[a] == RIGHT && verdict[a] == PRIMARY ->
                has_rollback = true; is_rollback_current = true }
    /* Property 1: the agent rolls that branch back, begins a new one, or reports the staged one as missing. */
    :: atomic { a == 1 && has_rollback && ROLLBACK_COUNTS && MAY_FINISH -> assert(reached[a] != WRONG) }
    :: atomic { MAY_BEGIN || MAY_SETTLE -> assert(reached[a] != WRONG || is_excused) }
    /* A new leader */
    :: atomic { a == 0 -> primary = NOWHERE; forget(0); forget(1) }
    od
}

init {
    atomic {
        if
        :: has_position = true
        :: skip
        fi;
        run agent(0);
        run agent(1)
    }
}

#endif
