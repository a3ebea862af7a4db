/* Two agents of one resource, and a remote branch of one statement. An agent may decline the statement, and the client
 * then places it again. Copies of a request may arrive late and in any order. See README.md.
 *
 * Each execution of the statement is a "run". Only the run whose rows the client saw may be committed.
 * commit.pml shows that the other branches follow the decision, so this model assumes it. */

#define REQUESTS 3
#define RUNS 3
#define NOBODY 2
#define ROLLED_BACK 1

/* The requests. A marked one asks its agent to prepare the branch at once. */
byte sent, agent_of[REQUESTS];
bool is_marked[REQUESTS];
bool is_issued[REQUESTS]; /* the agent's present process issued the mark */
bool is_good[REQUESTS];   /* branch_table_complete_since() */

/* The client */
byte holder = NOBODY, seen, told;
bool is_one_phase;

/* The agents and their resource */
byte entry[2]; /* the run in the agent's table */
byte runs, prepared, committed;
bool is_service;

/* The ledger */
bool is_commit;

hidden byte k;

inline outdate_marks(a) {
    for (k : 0 .. REQUESTS - 1) {
        is_good[k] = is_good[k] && agent_of[k] != a
    }
}

inline commit(work) {
    assert(work == seen && committed == 0); /* property 1 */
    committed = work
}

#define A (_pid % 2)
#define R (_pid % REQUESTS)
#define MAY_ARRIVE (R < sent)
#define MAY_BEGIN (!is_marked[R] || is_issued[R])

#ifdef BREAK_OLD_MARK_DECLINED
#define MAY_DECLINE (entry[agent_of[R]] == 0)
#elif defined(BREAK_BEGUN_DECLINED)
#define MAY_DECLINE MAY_BEGIN
#else
#define MAY_DECLINE (entry[agent_of[R]] == 0 && MAY_BEGIN)
#endif

/* exec_check_epoch() */
#ifdef BREAK_OLD_MARK_REPEATED
#define MAY_REPEAT true
#else
#define MAY_REPEAT (!is_marked[sent - 1] || is_issued[sent - 1])
#endif

/* agent_exec_is_complete(): the proof has the mark of the reply that the client saw. */
#ifdef BREAK_DUPLICATE_PREPARED
#define IS_PROVED (entry[A] != 0)
#else
#define IS_PROVED (entry[A] == seen)
#endif

#ifdef BREAK_OTHER_INSTANCE_ASKED
#define MAY_ASK true
#else
#define MAY_ASK (A == holder || !is_service)
#endif

/* A database knows all its sessions. An instance of a service knows only its own. */
#define LOOKS_ROLLED_BACK (committed == 0 && entry[A] != seen && (is_service || entry[1 - A] != seen))

/* A copy of a request arrives. The client gets the reply at once or never; a delay would only postpone its next step. */
active [REQUESTS] proctype request() {
end:
    do
    :: atomic { MAY_ARRIVE && MAY_DECLINE ->
#ifndef BREAK_DECLINED_PREPARED
        outdate_marks(agent_of[R]);
#endif
        if
        :: R == sent - 1 && seen == 0 -> holder = NOBODY
        :: skip
        fi }
    :: atomic { MAY_ARRIVE && entry[agent_of[R]] == 0 && MAY_BEGIN && runs < RUNS ->
        runs++;
        entry[agent_of[R]] = runs;
        if
        :: is_good[R] && prepared == 0 -> prepared = runs
        :: skip
        fi }
    od
}

active [2] proctype agent() {
end:
    do
    /* The client places the branch here, with or without a mark. */
    :: atomic { holder == NOBODY && sent < REQUESTS ->
        holder = A;
        agent_of[sent] = A;
        if
        :: is_marked[sent] = true; is_issued[sent] = true; is_good[sent] = true
        :: skip
        fi;
        sent++ }
    /* The client gets the rows, and chooses how to commit. */
    :: atomic { holder == A && seen == 0 && entry[A] != 0 && MAY_REPEAT ->
        seen = entry[A];
        if
        :: !is_marked[sent - 1] -> is_one_phase = true
        :: skip
        fi }
    /* The agent rolls its run back, or forgets a finished one. It keeps a prepared one. */
    :: atomic { entry[A] != 0 && entry[A] != prepared -> entry[A] = 0; outdate_marks(A) }
    /* A restart. */
    :: atomic { entry[A] = 0;
        outdate_marks(A);
        for (k : 0 .. REQUESTS - 1) {
            is_issued[k] = is_issued[k] && agent_of[k] != A
        } }
    /* The leader may ask either agent for the vote, at any time. */
    :: atomic { seen != 0 && !is_one_phase && IS_PROVED && entry[A] != committed && prepared == 0 -> prepared = entry[A] }
    /* One-phase commit, and the question for its outcome */
    :: atomic { is_one_phase && holder == A && entry[A] == seen && committed == 0 ->
        commit(entry[A]);
        assert(!(told == ROLLED_BACK && committed != 0)) /* property 2 */ }
    :: atomic { is_one_phase && MAY_ASK && LOOKS_ROLLED_BACK -> told = ROLLED_BACK }
    od
}

/* The leader and recovery know a branch only by its name, so any prepared run is a yes and follows the decision. */
active proctype world() {
    if
    :: atomic { sent == 0 -> is_service = true }
    :: skip
    fi;
end:
    do
    :: atomic { seen != 0 && !is_one_phase && prepared != 0 -> is_commit = true }
    :: atomic { is_commit && prepared != 0 -> commit(prepared); prepared = 0 }
    od
}
