/* Named locks: N transactions increment a counter in two databases under one exclusive lock. See README.md.
 *
 * commit.pml shows that branches follow the decision, so this model assumes it. A request that was sent may reach
 * the log at any later time, any number of times. Every step of the process `group` is one log record. */

#define NOBODY N
#define NONE 0
#define STAGED 1
#define COMMIT 2
#define ABORT 3

/* The ledger */
byte owner = NOBODY;
bool known[N];  /* the locker exists */
bool queued[N];
bool broken[N];
bool closed[N]; /* the transaction's session has ended, or its number is acknowledged */
bool ended[N];
byte verdict[N];

/* Messages */
bool asks_lock[N], granted[N], asks_commit[N];

/* The databases, and each branch's read and commit */
byte counter[2];
byte seen[2 * N];
bool written[2 * N];

#ifdef BREAK_LOCK_RELEASED_EARLY
#define OVER(t) (verdict[t] == COMMIT || verdict[t] == ABORT || closed[t])
#else
#define OVER(t) (verdict[t] != NONE -> ended[t] : closed[t])
#endif

#ifdef BREAK_LOCK_UNCHECKED
#define LOST(t) false
#else
#define LOST(t) broken[t]
#endif

#ifdef BREAK_LOCK_BREAKS_DECIDED
#define BREAKABLE(t) true
#else
#define BREAKABLE(t) (verdict[t] == NONE)
#endif

/* ledger_collect_locks() */
inline settle(t) {
    if
    :: OVER(t) -> known[t] = false; queued[t] = false; broken[t] = false; owner = (owner == t -> NOBODY : owner)
    :: else
    fi
}

/* Property 6: no update is lost. */
inline commit_branch(t, db) {
    assert(counter[db] == seen[2 * t + db]);
    counter[db]++;
    written[2 * t + db] = true
}

proctype client(byte t) {
    asks_lock[t] = true;
end:
    granted[t];
    seen[2 * t] = counter[0];
    seen[2 * t + 1] = counter[1];
#ifdef BREAK_LOCK_ONE_PHASE
    d_step { commit_branch(t, 0) }
#else
    asks_commit[t] = true
#endif
}

/* Any waiter may get the lock next. That covers the product's queue order. */
proctype group(byte t) {
end:
    do
    :: d_step { asks_lock[t] && !known[t] && !closed[t] && verdict[t] == NONE -> known[t] = true; queued[t] = true }
    :: d_step { queued[t] && owner == NOBODY -> queued[t] = false; owner = t; granted[t] = true }
    :: d_step { owner == t && BREAKABLE(t) -> broken[t] = true; owner = NOBODY }
    :: d_step { !closed[t] -> closed[t] = true; settle(t) }
    :: d_step { asks_commit[t] && verdict[t] == NONE && !closed[t] -> verdict[t] = (LOST(t) -> ABORT : COMMIT); settle(t) }
    :: d_step { asks_commit[t] && verdict[t] == NONE && !closed[t] -> verdict[t] = (LOST(t) -> ABORT : STAGED) }
    :: d_step { verdict[t] == STAGED -> verdict[t] = COMMIT; settle(t) }
    :: d_step { asks_commit[t] && verdict[t] <= STAGED -> verdict[t] = ABORT; settle(t) }
    :: d_step { !ended[t] && (verdict[t] == ABORT || written[2 * t] && written[2 * t + 1]) -> ended[t] = true; settle(t) }
#ifdef BREAK_LOCK_GRANTED_TWICE
    /* The leader grants from its memory, and fails before the record is in the log. */
    :: d_step { asks_lock[t] && !granted[t] && owner == NOBODY -> granted[t] = true }
#endif
    od
}

proctype branches(byte t) {
end:
    do
    :: d_step { verdict[t] == COMMIT && !written[2 * t] -> commit_branch(t, 0) }
    :: d_step { verdict[t] == COMMIT && !written[2 * t + 1] -> commit_branch(t, 1) }
    od
}

init {
    byte t;

    atomic {
        for (t : 0 .. N - 1) {
            run client(t);
            run group(t);
            run branches(t)
        }
    }
    timeout -> assert(owner == NOBODY)
}
