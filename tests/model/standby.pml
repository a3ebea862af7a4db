/* An asynchronous standby: one branch of a transaction with a named lock, a primary, and a standby that follows it with
 * any lag and may take over. See README.md.
 *
 * commit.pml shows that the other branches follow the decision, and lineage.pml covers servers that are not this
 * standby. The new primary has no standby. */

#define ACTIVE 0
#define PREPARED 1
#define COMMITTED 2

/* The servers */
byte branch, standby;
bool is_promoted;

/* The client. Its connection ends with the old primary, and its report may arrive at any later time. */
bool has_voted, is_told_to_wait, has_committed, has_report;

/* The ledger */
bool is_decided, has_record;
bool is_in_position, is_position_promoted;

/* The leader */
bool client_confirms;
bool is_finished, is_unconfirmed;
bool has_scanned, saw_committed;

#define STANDBY_HAS(state) (is_promoted || standby >= state)

#ifdef BREAK_VOTE_UNCONFIRMED
#define MAY_VOTE true
#else
#define MAY_VOTE STANDBY_HAS(PREPARED)
#endif

#ifdef BREAK_CLIENT_UNTOLD
#define MAY_REPORT true
#else
#define MAY_REPORT (!is_told_to_wait || standby == COMMITTED)
#endif

#ifdef BREAK_END_UNCONFIRMED
#define MAY_END is_finished
#else
#define MAY_END (is_finished && !is_unconfirmed)
#endif

#ifdef BREAK_POSITION_UNCONFIRMED
#define MAY_ANSWER true
#else
#define MAY_ANSWER (!is_unconfirmed || STANDBY_HAS(COMMITTED))
#endif

/* The branch was prepared on the old timeline, so the new server is scanned even if it is in the position already. */
#ifdef BREAK_UNDONE_UNSCANNED
#define MUST_SCAN (is_promoted && !is_position_promoted)
#else
#define MUST_SCAN (is_promoted && (!is_position_promoted || is_unconfirmed))
#endif

#ifdef BREAK_LOCK_BEFORE_STANDBY
#define IS_UNLOCKED (is_finished || is_decided && !has_record)
#else
#define IS_UNLOCKED (is_decided && !has_record)
#endif

inline note_commit(needs_check) {
    is_finished = true;
    is_unconfirmed = needs_check;
    has_scanned = false /* a check that has begun does not cover this commit */
}

active proctype world() {
    byte counter; /* what the lock's next owner reads */
end:
    do
    :: atomic { !is_promoted -> standby = branch }
    :: atomic { !is_promoted -> is_promoted = true; branch = standby }
    /* The client */
    :: atomic { !is_promoted && branch == ACTIVE -> branch = PREPARED }
    :: atomic { !is_promoted && branch == PREPARED && MAY_VOTE -> has_voted = true }
    :: atomic { !is_promoted && is_decided && branch == PREPARED -> branch = COMMITTED; has_committed = true }
    :: atomic { !is_promoted && has_committed && MAY_REPORT -> has_report = true }
    /* The leader decides, with or without an agent. */
    :: atomic { has_voted && !is_decided ->
                is_decided = true; has_record = true;
                if
                :: client_confirms = true; is_told_to_wait = true
                :: skip
                fi }
    :: atomic { has_record && has_report && !is_finished -> note_commit(!client_confirms) }
    /* An agent commits the branch, or finds it committed. Property 1: the server has it. */
    :: atomic { has_record && !is_finished -> assert(branch != ACTIVE); branch = COMMITTED; note_commit(true) }
    /* A scan discovers the branch. Property 1: its record is still there. */
    :: atomic { is_decided && branch == PREPARED && (is_finished || !has_record) -> assert(has_record); branch = COMMITTED }
    /* A check. It must raise no alarm. */
    :: atomic { MUST_SCAN -> has_scanned = true; saw_committed = is_finished && branch == PREPARED }
    :: atomic { (!MUST_SCAN || has_scanned && !saw_committed) && MAY_ANSWER ->
                assert(!(is_in_position || is_finished) || branch == COMMITTED);
                is_in_position = is_finished; is_position_promoted = is_promoted; is_unconfirmed = false }
    :: atomic { has_record && MAY_END -> has_record = false }
    /* A new leader */
    :: atomic { client_confirms = false; is_finished = false; is_unconfirmed = false; has_scanned = false }
    /* Property 6 */
    :: atomic { IS_UNLOCKED -> counter = branch; assert(counter == COMMITTED); counter = 0 }
    od
}
