/* A server that lacks commits: one branch of a committed or aborted transaction, a primary, and a copy of it that
 * stopped following at some time. Either may answer for the resource at any time, through the same agent or
 * through one each. See README.md.
 *
 * commit.pml shows that the other branches follow the decision, so this model assumes it. */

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

/* The leader */
bool is_reported, is_witness;
bool has_passed[2]; /* for the agent that reaches this server */
bool is_covered;    /* the reported commit needs no further check */

inline finish(server, how) {
    assert(is_commit == (how == COMMITTED)); /* property 1 */
    branch[server] = how
}

/* lineage.c, check_judge(), with the agent's answer. A successor is scanned before it passes. */
#define LACKS (position == COPY && answering == PRIMARY || is_in_position && branch[answering] != COMMITTED)
#define LACKS_WITNESS (is_witness && branch[answering] != COMMITTED)
#ifdef BREAK_SUCCESSOR_UNSCANNED
#define SAW_FINISHED false
#else
#define SAW_FINISHED (position != answering && (!has_record || is_reported) && branch[answering] == PREPARED)
#endif
#define PASSES (!has_problem && !LACKS && !LACKS_WITNESS && !SAW_FINISHED)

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
#define IS_VOUCHED_FOR (has_passed[PRIMARY] || has_passed[COPY])
#else
#define IS_VOUCHED_FOR has_passed[answering]
#endif

/* lineage.c, check_pass(): a successor outdates the checks of the other agents. */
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
    :: atomic { has_record -> finish(answering, COMMITTED); is_reported = true; is_witness = true;
                is_covered = IS_VOUCHED_FOR }
    :: atomic { is_witness && is_covered -> is_witness = false }
    /* A check */
    :: atomic { PASSES -> position = answering; is_in_position = is_in_position || is_witness; pass() }
    :: atomic { !has_problem && !PASSES -> has_problem = true }
    /* The end record, and the client's acknowledgement */
    :: atomic { has_record && is_reported && MAY_END -> has_record = false }
    /* A new leader */
    :: atomic { is_reported = false; is_witness = false; is_covered = false; forget_checks() }
    /* Presumed abort */
    :: atomic { !has_record && branch[ROLLS_BACK] == PREPARED && MAY_PRESUME -> finish(ROLLS_BACK, ROLLED_BACK) }
    od
}
