/* One transaction that calls services. Copies of a request may arrive at any time, or never, and so may responses.
 * See README.md.
 *
 * Each copy that a leader admits is a "run" of the service's handler, with one branch. All runs use one database, so two
 * runs with the same number have the same gid. commit.pml shows that the caller's own branches follow the decision, so
 * this model leaves them out. */

#define N_CALLS 2
#define RUNS 3
#define LAST_TERM 2
#define JOIN_TERMS 2 /* so the last term has the numbers of the first */

#define COMMIT 1
#define ABORT 2

#define ACTIVE 1
#define PREPARED 2
#define COMMITTED 3
#define ROLLED_BACK 4

/* The log. `outcome` remembers the decision for the checks, after the ledger has forgotten it. */
byte term, outcome;
bool is_forgotten;

/* A leader logs a new term before its first join, so no two leaders share one. It keeps its joins in memory, and may
 * go on admitting them after it is deposed. */
byte joins[LAST_TERM + 1];    /* how many it has admitted */
byte admitted[LAST_TERM + 1]; /* a bit for each context */
bool has_dropped[LAST_TERM + 1];

/* The callers. With -DNESTED, each run of call 0 makes call 1, with a context of its own. */
byte opened, known_term;
byte context_term[N_CALLS];
byte listed[N_CALLS]; /* the number in the accepted vote; 0: no vote */
bool has_asked;     /* for COMMIT */

/* The runs */
byte runs;
byte context_of[RUNS], number[RUNS], run_state[RUNS];
byte nested[RUNS]; /* the number that the run's own call has returned */
bool has_voted[RUNS];
byte answer[RUNS]; /* the leader's verdict for a run that keeps its connection; 0: none is under way */
byte copies[N_CALLS]; /* the committed runs of each call */

#ifdef NESTED
#define OWN_CALLS 1
#else
#define OWN_CALLS N_CALLS
#endif

#define R (_pid % RUNS)
#define T (_pid % (LAST_TERM + 1))
#define CALL_OF(r) (context_of[r] != 0)
#define IS_NESTED(r) (context_of[r] >= OWN_CALLS)
#define MAKES_CALL(r) (OWN_CALLS < N_CALLS && !IS_NESTED(r))
#define GID_IS(x, s) ((number[0] == x && run_state[0] == s) || (number[1] == x && run_state[1] == s) || (number[2] == x && run_state[2] == s))
#define IS_LISTED(r) (number[r] == listed[0] || number[r] == listed[1])

/* call_context_fits_term() */
#ifdef BREAK_NUMBERS_WRAP
#define FITS(c) (T >= context_term[c])
#elif defined(BREAK_EARLIER_TERM_JOINS)
#define FITS(c) (T < context_term[c] + JOIN_TERMS)
#else
#define FITS(c) (T >= context_term[c] && T < context_term[c] + JOIN_TERMS)
#endif

/* join_first_branch() */
#ifdef BREAK_NUMBERS_SHARED
#define NEXT_NUMBER (1 + joins[T])
#else
#define NEXT_NUMBER (1 + (T % JOIN_TERMS) * RUNS + joins[T])
#endif

/* Only the present leader is sure to know of the decision. */
#define MAY_ADMIT (T <= term && runs < RUNS && !has_dropped[T] && (T < term || outcome == 0))
#define IS_NEW(context) ((admitted[T] >> context & 1) == 0)

#ifdef BREAK_JOINS_DROPPED
#define MAY_DROP true
#else
#define MAY_DROP (outcome != 0)
#endif

#ifdef BREAK_TERM_PER_CALL
#define MAY_LEARN_TERM (opened < OWN_CALLS)
#else
#define MAY_LEARN_TERM (opened == 0)
#endif

#ifdef BREAK_VOTE_UNAWAITED
#define HAS_VOTES true
#else
#define HAS_VOTES (listed[0] != 0 && (opened < 2 || listed[1] != 0))
#endif

#ifdef BREAK_NESTED_UNAWAITED
#define MAY_PREPARE true
#else
#define MAY_PREPARE (!MAKES_CALL(R) || nested[R] != 0)
#endif

#ifdef BREAK_UNLISTED_COMMITS
#define MUST_COMMIT(r) (outcome == COMMIT && !is_forgotten)
#else
#define MUST_COMMIT(r) (outcome == COMMIT && !is_forgotten && IS_LISTED(r))
#endif

/* choose_answer() */
#ifdef BREAK_KEPT_COMMITS
#define MAY_ANSWER_COMMIT(r) (outcome == COMMIT && !is_forgotten)
#else
#define MAY_ANSWER_COMMIT(r) (outcome == COMMIT && !is_forgotten && IS_LISTED(r))
#endif

#ifdef BREAK_UNLISTED_STAYS
#define MUST_ROLL_BACK(r) (outcome == ABORT || (is_forgotten && IS_LISTED(r)))
#else
#define MUST_ROLL_BACK(r) (outcome != 0 && !MUST_COMMIT(r))
#endif

/* Context 0 is that of call 0. Context 1 is that of call 1; with -DNESTED, context 1 + r is the one that run r has made. */
inline admit(context) {
    admitted[T] = admitted[T] | 1 << context;
    context_of[runs] = context;
    number[runs] = NEXT_NUMBER;
    run_state[runs] = ACTIVE;
    joins[T]++;
    runs++
}

active [LAST_TERM + 1] proctype leader() {
end:
    do
    :: atomic { MAY_ADMIT && opened > 0 && FITS(0) && IS_NEW(0) -> admit(0) }
#ifdef NESTED
    /* A nested context repeats the term of its run's context. */
    :: atomic { MAY_ADMIT && runs > 0 && MAKES_CALL(0) && FITS(0) && IS_NEW(1) -> admit(1) }
    :: atomic { MAY_ADMIT && runs > 1 && MAKES_CALL(1) && FITS(0) && IS_NEW(2) -> admit(2) }
#else
    :: atomic { MAY_ADMIT && opened > 1 && FITS(1) && IS_NEW(1) -> admit(1) }
#endif
    /* The leader drops the joins when it learns of the decision, and refuses all further ones. */
    :: atomic { joins[T] != 0 && MAY_DROP -> joins[T] = 0; admitted[T] = 0; has_dropped[T] = outcome != 0 }
    od
}

/* A service's handler, its response, and the agents that finish its branch. */
active [RUNS] proctype handler() {
end:
    do
    /* The service refuses, or dies before its PREPARE. */
    :: atomic { run_state[R] == ACTIVE -> run_state[R] = ROLLED_BACK }
    /* It may die after its PREPARE, which is the same as a lost response. */
    :: atomic { run_state[R] == ACTIVE && MAY_PREPARE && !GID_IS(number[R], PREPARED) -> run_state[R] = PREPARED; has_voted[R] = true }
    /* txn_accept() takes one vote for each call, and no number twice. */
    :: atomic { has_voted[R] && !IS_NESTED(R) && !has_asked && listed[CALL_OF(R)] == 0 && !IS_LISTED(R) ->
        listed[CALL_OF(R)] = number[R];
#ifdef NESTED
        listed[1] = nested[R]
#endif
        }
#ifdef NESTED
    :: atomic { has_voted[R] && IS_NESTED(R) && run_state[context_of[R] - 1] == ACTIVE && nested[context_of[R] - 1] == 0 ->
        nested[context_of[R] - 1] = number[R] }
#endif
    /* The leader hands out the decision, or a scan reports the branch. Both know it only by its gid. */
    :: atomic { run_state[R] == PREPARED && (MUST_COMMIT(R) || answer[R] == COMMIT) ->
        run_state[R] = COMMITTED;
        answer[R] = 0;
        copies[CALL_OF(R)]++;
        assert(copies[CALL_OF(R)] == 1) /* property 9 */ }
    :: atomic { run_state[R] == PREPARED && (MUST_ROLL_BACK(R) || answer[R] == ABORT) -> run_state[R] = ROLLED_BACK; answer[R] = 0 }
    /* A service that keeps its connection may get the verdict, and act on it in the two steps above at any later time. */
    :: atomic { run_state[R] == PREPARED && answer[R] == 0 && (MAY_ANSWER_COMMIT(R) || outcome == ABORT) -> answer[R] = outcome }
    od
}

active proctype caller() {
end:
    do
    /* The first call takes the newest term that the client knows, which may be old. Later calls repeat it. */
    :: atomic { known_term < term && MAY_LEARN_TERM -> known_term++ }
    :: atomic { opened < OWN_CALLS && !has_asked -> context_term[opened] = known_term; opened++ }
    :: atomic { opened > 0 && !has_asked && HAS_VOTES -> has_asked = true }
    od
}

active proctype ledger() {
    do
    :: atomic { term < LAST_TERM -> term++ }
    :: atomic { outcome == 0 && has_asked -> outcome = COMMIT }
    /* The caller rolls back, its session ends, or the transaction times out. */
    :: atomic { outcome == 0 -> outcome = ABORT }
    /* A COMMIT record goes when its listed branches are finished. A forgotten ABORT has the same effect as a logged one. */
    :: atomic { outcome == COMMIT && !is_forgotten && (listed[0] == 0 || GID_IS(listed[0], COMMITTED)) &&
                (listed[1] == 0 || GID_IS(listed[1], COMMITTED)) -> is_forgotten = true }
    :: timeout -> break
    od;
    /* Nothing else can happen. */
    atomic {
        assert(run_state[0] != PREPARED && run_state[1] != PREPARED && run_state[2] != PREPARED); /* property 3 */
        assert(copies[0] == (outcome == COMMIT)); /* property 9 */
        assert(copies[1] == (outcome == COMMIT && (opened == 2 || OWN_CALLS == 1)))
    }
}
