/* One transaction with a row in a database and a message in a broker. One instance reaches that broker, and
 * another reaches the wrong one, which answers "not found". With NAMED, the brokers show their identities. See
 * README.md.
 *
 * A message between programs is a flag, so it may arrive late, twice or never. Any process may stop for good. */

/* HIDDEN: the broker no longer lists the branch, but has not stored its end. A restart makes it PREPARED again. */
mtype = {ACTIVE, PREPARED, HIDDEN, COMMITTED, ROLLED_BACK, NONE, COMMIT, ABORT, OPEN, EXPIRED, DROPPED, CURRENT, OLD, RESTORED}

mtype row = ACTIVE, message = ACTIVE;
mtype decision = NONE; /* the first one, which stays when its record goes */
mtype record = NONE, session = OPEN;
mtype ledger = CURRENT; /* OLD: it is from an image, and no database has shown that yet */
bool is_acknowledged, is_ended;
bool is_message_done; /* the leader has a report that the broker's branch is finished */
bool was_listed;      /* a scan has reported that branch as prepared */
bool must_commit, must_roll_back; /* the tasks for the instances */
bool was_hidden; /* the branch has returned from HIDDEN */
bool is_left;    /* the client could not finish the broker's branch */

#ifdef BREAK_BROKER_RESTORED
#define IS_FROM_BEFORE_RESTORE false
#else
#define IS_FROM_BEFORE_RESTORE (ledger == RESTORED)
#endif

#ifdef BREAK_BROKER_NO_WITNESS
#define HAS_ASKED_WITNESS true
#else
#define HAS_ASKED_WITNESS (ledger != OLD)
#endif

#define IS_FORGOTTEN (record == NONE && (is_acknowledged || session == DROPPED || IS_FROM_BEFORE_RESTORE))
#define IS_ABORTED (record == ABORT || (record == NONE && (is_acknowledged || session != OPEN)))
#define IS_FINISHED(branch) (branch == COMMITTED || branch == ROLLED_BACK)

#ifdef BREAK_BROKER_PRESUMED
#define MAY_PRESUME true
#else
#define MAY_PRESUME (!IS_FORGOTTEN && HAS_ASKED_WITNESS)
#endif

/* The model assumes that a broker restarts within a day if its disk hangs, and that the client's list has room. */
#define IS_MISSING_FOR_A_DAY (message != PREPARED && message != HIDDEN)

#ifdef BREAK_BROKER_ACKNOWLEDGED
#define MAY_ACKNOWLEDGE true
#elif defined(BREAK_BROKER_NOT_HELD)
#define MAY_ACKNOWLEDGE (message != PREPARED)
#else
#define MAY_ACKNOWLEDGE (!is_left || IS_MISSING_FOR_A_DAY)
#endif

#if defined(NAMED) && !defined(BREAK_BROKER_ANY_SERVER)
#define TRUSTS_WRONG_BROKER (record != COMMIT) /* an ABORT may lack the vote, and so the identity */
#else
#define TRUSTS_WRONG_BROKER true
#endif

#ifdef BREAK_BROKER_OVERTAKES
#define IS_CLIENTS_TURN true
#else
#define IS_CLIENTS_TURN (row == COMMITTED)
#endif

#ifdef BREAK_BROKER_AT_ONCE
#define IS_LEADERS_TURN true
#else
#define IS_LEADERS_TURN (row == COMMITTED)
#endif

inline decide(verdict) {
    if
    :: record == NONE && !IS_ABORTED -> record = verdict; decision = verdict
    :: else
    fi
}

inline finish(branch, verdict) {
    if
    :: branch == PREPARED -> branch = (verdict == COMMIT -> COMMITTED : ROLLED_BACK)
    :: else
    fi
}

/* A call that gets no answer, because the broker's disk hangs. */
inline hide_message() {
    if
    :: message == PREPARED -> message = HIDDEN
    :: else
    fi
}

active proctype client() {
    mtype answer;

    message = PREPARED;
    row = PREPARED;
    atomic {
        if
        :: answer = COMMIT
        :: answer = ABORT
        fi;
        decide(answer);
        answer = (record == COMMIT -> COMMIT : ABORT)
    }
    /* Each call may fail, which leaves its branch to others. */
    if
    :: atomic { row == PREPARED -> finish(row, answer) }
    :: skip
    fi;
    if
    :: atomic { (answer == ABORT || IS_CLIENTS_TURN) && message == PREPARED -> finish(message, answer) }
    :: atomic { answer == ABORT || IS_CLIENTS_TURN -> hide_message(); is_left = true }
    :: is_left = true
    fi;
end: /* commit_needs_record() and left_branches_sweep() */
    MAY_ACKNOWLEDGE;
    is_acknowledged = true
}

active proctype leader() {
end:
    do
    :: atomic { (was_listed && HAS_ASKED_WITNESS) || row == PREPARED -> decide(ABORT) }
    :: atomic { record == COMMIT && row == COMMITTED -> record = NONE; ledger = OLD }
    :: atomic { ledger == OLD -> ledger = RESTORED; session = EXPIRED }
    :: atomic { session == OPEN -> session = EXPIRED }
    :: atomic { session == EXPIRED -> session = DROPPED }
    :: is_message_done = false /* a new leader */
    :: atomic { record == COMMIT && IS_LEADERS_TURN -> must_commit = true }
    :: atomic { IS_ABORTED && was_listed && MAY_PRESUME -> must_roll_back = true }
    :: atomic { record != NONE && is_message_done && IS_FINISHED(row) -> is_ended = true }
    :: atomic {
           is_ended && (is_acknowledged || session == DROPPED || (record == ABORT && session != OPEN)) ->
           record = NONE
       }
    od
}

active proctype agent() {
end:
    do
    :: atomic { record == COMMIT -> finish(row, COMMIT) }
    :: atomic { IS_ABORTED -> finish(row, ABORT) }
    od
}

active proctype right_instance() {
end:
    do
    :: atomic { message == PREPARED -> was_listed = true }
    :: atomic { must_commit -> finish(message, COMMIT); is_message_done = true }
    :: atomic { must_roll_back -> finish(message, ABORT); is_message_done = true }
    :: atomic { must_commit || must_roll_back -> hide_message() }
    od
}

active proctype broker() {
end:
    do
    :: atomic { message == HIDDEN -> message = PREPARED; was_hidden = true }
    od
}

active proctype wrong_instance() {
end:
    do
    :: atomic { (must_commit || must_roll_back) && TRUSTS_WRONG_BROKER -> is_message_done = true }
    od
}

active proctype properties() {
    bool is_atomic, is_ordered, is_recoverable;

    atomic {
        is_atomic = (decision == COMMIT -> message != ROLLED_BACK && row != ROLLED_BACK
                                        : message != COMMITTED && row != COMMITTED);
        is_ordered = message != COMMITTED || row == COMMITTED;
        /* Only a restore, or the end of the retention time, may leave a branch to the operator. */
        is_recoverable = message != PREPARED || !IS_FORGOTTEN || session == DROPPED || ledger != CURRENT;
#ifdef NAMED
        is_recoverable = is_recoverable && (message != PREPARED || decision != COMMIT || !is_ended || was_hidden);
#endif
        assert(is_atomic);
        assert(is_ordered);
        assert(is_recoverable)
    }
}
