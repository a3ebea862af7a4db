/*
 * sim: runs coordinators, agents, resources and applications in one process. One seed determines the whole run.
 *
 * The simulator links the product's own object files and replaces the layers below them: libuv, channel.h and
 * parts of the C library. README.md lists the replacements. A simulated process consists of one or more fibers.
 * It can die at any I/O operation, and then loses its memory.
 *
 *   sim_main    options; a child process per seed     sim_world   processes, faults, phases of a run
 *   sim_node    a coordinator                         sim_check   the guarantees
 *   sim_agent   an agent, on the real agent.c         sim_cover   coverage of the transition tables
 *   sim_app     applications, on the real libtx       sim_server  the resources
 *   sim_fleet   the agents of a resource              sim_rolling  losing agents under load
 *   sim_rows    the resources' row locks              sim_deadlock  the rules of deadlock detection
 *   sim_steps   the step-wise interface's loop        sim_caller  its driver for the resources
 *   sim_redis   Redis branches commit last            sim_hosts   other servers behind a resource
 *   sim_primary  work reaches only the right server  sim_ranks   branches commit by rank
 *   sim_calls   calls between applications            sim_managed  failovers of a managed server
 *   sim_pg      the real driver's proofs on that server   sim_election  a dead leader is replaced early
 *   sim_standby  a participant's processes              sim_rehearsal  a restore beside the group
 *   sim_silence  a silent program's transactions        sim_old_copy  nodes from saved directories
 *   sim_old_image  a whole group from saved directories  sim_handover  a leader behind a firewall
 */
#ifndef ASSENT_SIM_H
#define ASSENT_SIM_H

#include <setjmp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <ucontext.h>

enum {
    SIM_NODES = 6,   /* slots for coordinators, including a spare one */
    SIM_AGENTS = 9,  /* slots for agents, three for each resource */
    SIM_SERVERS = 3, /* resources */
    SIM_SERVICE = 0, /* this resource is a custom service; the others are databases or Redis */
    SIM_APPS = 4,
    SIM_PROCS = SIM_NODES + SIM_AGENTS + SIM_APPS,
};

/* X(name, what it breaks, seeds within which it must be caught) */
#define SABOTAGE_LIST(X)                                                                                 \
    X(NONE, "", 0)                                                                                       \
    X(NO_FENCE, "a COMMIT after the session expired is accepted", 300)                                   \
    X(LAST_WINS, "a later decision overrides the first", 120)                                            \
    X(DROP_UNACKNOWLEDGED, "a record is dropped before its client has acknowledged it", 60)              \
    X(DROP_UNRESOLVED, "a record is dropped before all branches have reported", 60)                      \
    X(LEFT_IS_FINISHED, "a client reports a branch that it has left to the agents", 200)                 \
    X(DECIDED_ANEW, "an acknowledged transaction is decided again", 60)                                  \
    X(LYING_DISK, "the disk acknowledges a sync without doing it", 60)                                   \
    X(DOUBLE_VOTE, "a vote for a leader does not survive a crash", 120)                                  \
    X(DEATH_UNSEEN, "the followers of a dead leader wait for their timeout", 60)                         \
    X(MINORITY_DEPOSES, "a node that reaches the leader grants an early pre-vote", 60)                   \
    X(NO_BID, "a follower does not report its stranded senders", 20)                                     \
    X(HEARD_IGNORED, "a leader yields although it serves as many senders", 20)                           \
    X(NO_RECALL, "a node that has yielded leaves its programs stranded", 20)                             \
    X(NO_PIN, "a node that has recalled the lead yields it again", 20)                                   \
    X(NO_REST, "a node that has yielded asks for the lead at once", 20)                                  \
    X(WATERMARK_UNCHECKED, "a node does not compare its log with its watermark", 20)                     \
    X(WATERMARK_UNSAVED, "a node forgets the watermarks in a restart", 20)                               \
    X(WATERMARK_UNCOMMITTED, "a watermark counts entries that are not committed", 60)                    \
    X(WATERMARK_WITHOUT_TERM, "uncommitted entries hide that a node lacks its watermark", 60)            \
    X(VOTE_BEFORE_WATERMARK, "a node votes or acknowledges before it has learnt its watermark", 60)      \
    X(LONE_HASTY, "a lone voter leads before other nodes can reach it", 60)                              \
    X(BEHIND_CAMPAIGNS, "a restarted node that lacks its watermark tries to lead", 60)                   \
    X(REMOVED_WITNESS, "the watermarks of a removed node count", 60)                                     \
    X(NOT_FOUND_IS_SUCCESS, "\"not found\" at commit counts as success", 150)                            \
    X(NOT_FOUND_IS_ROLLED_BACK, "\"not found\" at rollback counts as success", 400)                      \
    X(PRESUME_OPEN, "an agent rolls back a branch that must wait", 60)                                   \
    X(UNFORCED_TAIL, "the tail of the log that recovery read is not forced", 150)                        \
    X(EARLY_PROOF, "a branch's transaction id is trusted without its vote", 300)                         \
    X(DUPLICATE_PREPARED, "an agent prepares a branch that a late duplicate began", 250)                 \
    X(DECLINED_PREPARED, "an agent prepares a statement that it has declined", 300)                      \
    X(ROWS_ARE_YES, "the rows of a last statement count as a yes vote", 60)                              \
    X(VOTE_LOST, "a branch that voted yes is not durable", 60)                                           \
    X(CLIENT_GIVES_UP, "a client treats a missing answer as an abort", 60)                               \
    X(DOUBT_WAITS, "a client in doubt does not resend its request", 500)                                 \
    X(PRIVATE_PREPARED, "a transaction without a session prepares its branches", 200)                    \
    X(OUTAGE_PREPARED, "a client that fails fast in an outage still prepares", 200)                      \
    X(SILENCE_IS_YES, "the leader commits without waiting for every vote", 60)                           \
    X(SILENT_STAYS, "a silent program keeps its branches", 20)                                           \
    X(SILENT_HASTY, "idle time and the leader's stalls count as silence", 100)                           \
    X(SILENT_LOCKER, "silence ends a transaction that holds a named lock", 20)                           \
    X(SILENT_OPEN_LOGGED, "the leader logs ABORT for a silent program's open branch", 40)                \
    X(NO_SCAN, "agents never look for branches in doubt", 60)                                            \
    X(SERVER_UNCHECKED, "a forgotten branch is rolled back on an old copy of its server", 200)           \
    X(GIVEN_UP_FORGOTTEN, "a branch that an operator gave up is rolled back when it returns", 200)       \
    X(GIVEN_UP_COMMITS, "a branch that an operator gave up commits by itself when it returns", 200)      \
    X(AGENT_UNCHECKED, "one agent's check of the server counts for another agent", 200)                  \
    X(GATE_OPEN, "a branch begins before the verdict on its server", 200)                                \
    X(RECONNECT_UNSEEN, "a reconnect that succeeds at once keeps the verdict", 60)                       \
    X(OLD_VERDICT_COUNTS, "a verdict counts for a later connection", 200)                                \
    X(ROLLBACK_SURVIVES, "the rollback of a forgotten branch survives a reconnect", 300)                 \
    X(BEHIND_BEGINS, "a server that lacks commits becomes the primary", 60)                              \
    X(BEHIND_SETTLES, "a staged branch counts as missing on a server that lacks commits", 500)           \
    X(SECOND_SERVER, "a server takes over while an agent reaches the primary", 60)                       \
    X(BAR_FORGOTTEN, "a wrong server takes over while the right agent is away", 60)                      \
    X(DATABASE_IGNORED, "all databases of a server count as the same", 60)                               \
    X(OLD_CONNECTION, "an old connection confirms the primary", 60)                                      \
    X(STANDBY_WAITS, "a participant's standby never takes over", 60)                                     \
    X(STANDBY_EARLY, "a participant's standby takes over while the first process runs", 60)              \
    X(STANDBY_UNCHECKED, "a participant's standby takes over with a store that lacks commits", 150)      \
    X(MARKER_UNCHECKED, "a server passes the check with a marker older than the position's", 60)         \
    X(OLD_MARKER_PROVES, "a marker proves the xids that came after it", 60)                              \
    X(ANY_SURVIVOR_PROVES, "a branch that survived a failover proves the xids after its own", 300)       \
    X(RESTART_IS_FORK, "the end of a crash recovery counts as the fork of a timeline", 100)              \
    X(ANY_FORK_PROVES, "the fork of a second failover counts for the first", 100)                        \
    X(SURVIVOR_UNSEEN, "a branch that survived a failover proves nothing", 200)                          \
    X(FORK_UNSEEN, "the end of a promoted standby's recovery proves nothing", 150)                       \
    X(UNPROVEN_IS_SUCCESS, "\"committed\" counts for an xid that may have been issued again", 60)        \
    X(HAZARD_AT_ONCE, "the leader logs a hazard without waiting for a proof", 60)                        \
    X(VOTE_UNCONFIRMED, "a vote does not wait for an asynchronous standby", 60)                          \
    X(END_UNCONFIRMED, "a record ends before an asynchronous standby has the commit", 60)                \
    X(CLIENT_UNTOLD, "without an agent, nobody waits for the standby after a commit", 200)               \
    X(NO_END, "records are never ended", 60)                                                             \
    X(UNORDERED, "a node applies its entries differently from the others", 60)                           \
    X(NO_HOLD, "commits go on during a restore point or snapshot", 60)                                   \
    X(HOLD_UNFINISHED, "a snapshot does not wait for decided branches", 60)                              \
    X(HOLD_UNCONFIRMED, "a snapshot counts although its hold was not confirmed", 500)                    \
    X(LATE_BACKUP, "a restore point copies the ledger after the marks", 200)                             \
    X(REHEARSAL_ABORTS, "a restored group presumes aborts before its confirmation", 200)                 \
    X(UNCONFIRMED_ABORTS, "a restored group aborts new transactions before the original is gone", 100)   \
    X(COUNT_UNREAD, "the leader does not compare the databases' counts", 40)                             \
    X(COUNT_UNAWAITED, "a new leader presumes an abort before it has the counts", 60)                    \
    X(VOTE_BEFORE_COUNT, "a new leader takes a vote of no before it has the counts", 100)                \
    X(RESTART_TRUSTED, "a restarted group presumes an abort while a count is unreadable", 100)           \
    X(COUNT_OVERTAKEN, "a count rises although the database's was not compared", 60)                     \
    X(COUNT_UNLOGGED, "a database gets a count that the log does not have", 20)                          \
    X(COUNT_FALLS, "a count starts low again when a server is accepted", 100)                            \
    X(ENDED_NOT_LOST, "a restore in place loses only the open sessions", 60)                             \
    X(IN_FLIGHT_ABORTED, "a restore in place aborts the transactions in flight", 100)                    \
    X(DECLARATION_IGNORED, "an operator's word on an old image does not count", 60)                      \
    X(FOREIGN_ABORTED, "a branch of an unknown session is rolled back when that number closes", 60)      \
    X(LOCK_UNCHECKED, "a transaction commits although its lock was broken", 60)                          \
    X(LOCK_ONE_PHASE, "a transaction with a lock commits in one phase", 60)                              \
    X(LOCK_GRANTED_TWICE, "a new leader grants locks that are held", 100)                                \
    X(LOCK_RELEASED_EARLY, "a lock is released before the branches are finished", 60)                    \
    X(LOCK_OVERTAKES, "a request for a named lock overtakes its thread's earlier releases", 400)         \
    X(PHASE_TWO_EARLY, "a client commits branches that are only staged", 60)                             \
    X(FENCE_HITS_STAGED, "a staged transaction is aborted when its session ends", 60)                    \
    X(BACKEND_LIVES, "a branch counts as missing while its session lives", 400)                          \
    X(TIMEOUT_HITS_STAGED, "a leader's timeout aborts a staged transaction", 120)                        \
    X(ABORT_UNSEEN, "a staged transaction is aborted without checking its branches", 60)                 \
    X(TELL_UNSTAGED, "a client reports a commit before the staged record is logged", 60)                 \
    X(LOST_IS_NO, "a staged branch's lost vote counts as a no", 250)                                     \
    X(STAGED_IS_PRESUMED, "a staged transaction is treated as having no record", 60)                     \
    X(SOME_PREPARED, "one prepared branch commits a staged transaction", 60)                             \
    X(NO_RECOVERY, "the branches of staged transactions are never checked", 60)                          \
    X(CHAIN_IS_CYCLE, "a chain of waits counts as a deadlock", 60)                                       \
    X(ONE_LOOK, "a wait counts although only one look has seen it", 400)                                 \
    X(MIXED_UNSEEN, "the detector overlooks waits for named locks", 100)                                 \
    X(EXPIRED_UNSEEN, "the detector overlooks transactions whose session has expired", 200)              \
    X(PAIRS_ONLY, "the leader overlooks cycles of more than two transactions", 150)                      \
    X(BRANCHES_UNNAMED, "agents do not say which sessions have their branches", 60)                      \
    X(NO_CANCEL, "a victim's statement is not cancelled", 60)                                            \
    X(NO_SKIP, "a copy of a client counts on as the original does", 60)                                  \
    X(OPENING_UNSKIPPED, "copies that resend one opening count alike", 60)                               \
    X(SKIP_RESOLVED, "a copy reports the numbers that it has skipped as resolved", 100)                  \
    X(COPY_STAYS, "a copy stays in a session that another one has claimed", 60)                          \
    X(FORGOTTEN_RESEND, "\"forgotten\" counts as a rollback after a resend", 400)                        \
    X(RANKS_UNSENT, "the leader does not learn the branches' ranks", 60)                                 \
    X(RANKS_UNLOGGED, "a new leader does not know the branches' ranks", 200)                             \
    X(RANKS_OVERTAKE, "a client commits a later rank while agents still commit an earlier one", 60)      \
    X(RANKS_STAGED, "a transaction with different ranks is staged", 60)                                  \
    X(REDIS_AT_ONCE, "a Redis branch commits together with the others", 60)                              \
    X(REDIS_SCANNED, "a Redis branch commits as soon as a scan reports it", 60)                          \
    X(REDIS_ADOPTED, "a new leader commits a Redis branch together with the others", 60)                 \
    X(REDIS_HANDED_OVER, "a Redis branch does not wait for direct branches that are left to agents", 60) \
    X(VOTE_UNAWAITED, "a transaction commits although a call has no vote", 60)                           \
    X(NUMBERS_SHARED, "a new leader hands out the branch numbers of its predecessor", 60)                \
    X(UNLISTED_COMMITS, "recovery commits a branch that the decision does not list", 60)                 \
    X(KEPT_COMMITS, "a service gets COMMIT for a kept branch without waiting for its turn", 60)

enum sabotage {
#define SABOTAGE_ENUM(name, text, seeds) SABOTAGE_##name,
    SABOTAGE_LIST(SABOTAGE_ENUM)
#undef SABOTAGE_ENUM
        SABOTAGE_COUNT
};

/*
 * X(name): the faults that are injected in the first part of a run, followed by other events that are counted.
 */
#define FAULT_LIST(X)        \
    X(drop)                  \
    X(delay)                 \
    X(duplicate)             \
    X(replay)                \
    X(echo)                  \
    X(cut)                   \
    X(one_way_cut)           \
    X(crash)                 \
    X(crash_point)           \
    X(app_death)             \
    X(server_crash)          \
    X(connection_lost)       \
    X(refusal)               \
    X(late_prepare)          \
    X(slow_answer)           \
    X(slow_prepare)          \
    X(settle_waits)          \
    X(final_lost)            \
    X(unforced_lost)         \
    X(torn_write)            \
    X(disk_error)            \
    X(by_hand)               \
    X(set_back)              \
    X(old_copy)              \
    X(old_copy_for_one)      \
    X(promotion)             \
    X(old_primary_stays)     \
    X(old_primary_returns)   \
    X(lagging_standby)       \
    X(unrelated_server)      \
    X(other_database)        \
    X(failover_in_rollback)  \
    X(reconnect_at_once)     \
    X(held_at_gate)          \
    X(standby_took_over)     \
    X(standby_old_store)     \
    X(marker_written)        \
    X(marker_lacking)        \
    X(commit_undone)         \
    X(prepare_lost)          \
    X(xid_proven)            \
    X(xid_unproven)          \
    X(xid_reissued)          \
    X(rehearsal)             \
    X(agent_stop)            \
    X(agent_outage)          \
    X(agent_lost_for_good)   \
    X(rolling_stop)          \
    X(rolling_loss)          \
    X(statement_moved)       \
    X(duplicate_after_move)  \
    X(vote_by_other)         \
    X(commit_by_other)       \
    X(settled_by_two)        \
    X(finished_by_two)       \
    X(stumble)               \
    X(trip)                  \
    X(resolve)               \
    X(given_up)              \
    X(node_added)            \
    X(node_removed)          \
    X(node_rejoined)         \
    X(node_restored)         \
    X(node_cloned)           \
    X(group_restored)        \
    X(transfer)              \
    X(firewall)              \
    X(early_election)        \
    X(pause)                 \
    X(late_proposal)         \
    X(snapshot)              \
    X(install)               \
    X(silent_prepared)       \
    X(silent_open)           \
    X(expired)               \
    X(private_committed)     \
    X(private_refused)       \
    X(client_copied)         \
    X(opening_copied)        \
    X(copy_kept_session)     \
    X(resend_forgotten)      \
    X(outage_refused)        \
    X(unproposed)            \
    X(fenced)                \
    X(decided_twice)         \
    X(decided_otherwise)     \
    X(late_duplicate)        \
    X(early_vote)            \
    X(staged)                \
    X(spared)                \
    X(restore_point)         \
    X(rehearsed_restore)     \
    X(snapshot_read)         \
    X(hold_broken)           \
    X(lock_granted)          \
    X(lock_broken)           \
    X(lock_deadlock)         \
    X(row_wait)              \
    X(row_timeout)           \
    X(row_cancel)            \
    X(in_cycle)              \
    X(chosen_during_faults)  \
    X(chosen_after_faults)   \
    X(chosen_expired)        \
    X(chosen_in_mixed_cycle) \
    X(victim)                \
    X(inspected)             \
    X(taken)                 \
    X(ended_in_steps)        \
    X(freed_early)           \
    X(freed_late)            \
    X(looked_up)             \
    X(cancel_by_agent)       \
    X(ranked_direct)         \
    X(ranked_remote)         \
    X(redis_after_direct)    \
    X(redis_after_remote)    \
    X(redis_waits_logged)    \
    X(redis_waits_adopted)   \
    X(redis_waits_scanned)   \
    X(request_lost)          \
    X(request_late)          \
    X(response_lost)         \
    X(join_refused)          \
    X(joined_twice)          \
    X(call_accepted)         \
    X(call_nested)           \
    X(connection_kept)       \
    X(call_refused)          \
    X(death_after_vote)      \
    X(commit_forbidden)      \
    X(unlisted_rolled_back)

enum fault {
#define FAULT_ENUM(name) FAULT_##name,
    FAULT_LIST(FAULT_ENUM)
#undef FAULT_ENUM
        FAULT_COUNT
};

enum outcome {
    OUTCOME_COMMITTED,
    OUTCOME_ROLLED_BACK,
    OUTCOME_LATE,  /* TX_ETIMEOUT: committed, but some branches are unfinished */
    OUTCOME_DOUBT, /* TX_EINDOUBT */
    OUTCOME_HEURISTIC,
    OUTCOME_FAILED,     /* any other error */
    OUTCOME_UNREPORTED, /* the application died, or freed the transaction, before it got the outcome */
    OUTCOME_COUNT
};

enum { COVER_ROWS = 512 };

/* The results of a seed, which the child process passes to its parent. */
struct tally {
    uint64_t seeds, steps, simulated_ms, messages, forced_writes, transactions;
    uint64_t groups[SIM_NODES + 1]; /* seeds, by the number of nodes */
    uint64_t faults[FAULT_COUNT], outcomes[OUTCOME_COUNT];
    uint8_t commit_rows[COVER_ROWS], agent_rows[COVER_ROWS], client_rows[COVER_ROWS];
    uint64_t digest;
    bool failed;
    char why[512];
};

struct options {
    uint64_t seed;
    unsigned nodes; /* 0: chosen at random */
    enum sabotage sabotage;
    bool trace;        /* print every event */
    const char *story; /* the file for a failed seed's last events, or NULL */
};

extern struct options sim_options;
extern struct tally *sim_tally;

/* sim_os: time, events, fibers */

struct proc;

/* Where a fiber, or the scheduler, continues. */
struct fiber_place {
    ucontext_t context;
    jmp_buf jump;
    bool has_jump;
};

struct fiber {
    struct fiber_place place;
    struct proc *proc;
    void *stack;
    void *fake; /* AddressSanitizer's fake stack */
    void (*entry)(void *arg);
    void *arg;
    uint64_t waits;  /* counts the waits, so that a stale wake-up can be ignored */
    uint64_t number; /* names its thread, from 1; the coroutines of an event loop share one */
    bool waiting, ended;
    struct fiber *next;
};

enum proc_kind { PROC_NODE, PROC_AGENT, PROC_APP };

struct proc {
    enum proc_kind kind;
    unsigned number; /* index among the processes of this kind */
    char name[16];
    bool up;
    unsigned incarnation;
    unsigned crash_in;  /* the process dies after this many calls of sim_point(); 0: never */
    bool power_cut;     /* the next crash is a power failure; while down: the last one was */
    bool trips;         /* the process crashed, and the power will fail after its restart */
    bool falls;         /* the power fails at the first sync after recovery */
    bool disk_failed;   /* a disk error was injected, so the process may exit */
    uint64_t paused_us; /* the process is frozen until this time */
    void (*main)(void *arg);
    struct fiber *fibers;
    struct loop *loop;
    void *data; /* private state; its type depends on `kind` */
};

extern uint64_t sim_now_us; /* virtual time; serves as both the wall clock and the monotonic clock */
extern struct proc sim_procs[SIM_PROCS];

uint64_t sim_random(uint64_t below);
/* Returns true with a probability of per_10000 / 10,000. */
bool sim_chance(unsigned per_10000);
void sim_at(uint64_t delay_us, void (*fn)(void *arg, uint64_t x), void *arg, uint64_t x);
/* Runs the next event. Returns false if there is none before `until_us`. */
bool sim_step(uint64_t until_us);
void sim_start(uint64_t seed);

struct fiber *fiber_new(struct proc *p, void (*entry)(void *arg), void *arg);
struct fiber *fiber_current(void);
/* Returns the running process, or NULL if the simulator itself is running. */
struct proc *sim_self(void);
/* Suspends the current fiber until fiber_wake() or `until_us`, whichever comes first. */
void fiber_wait(uint64_t until_us);
void fiber_wake(struct fiber *f);
void fiber_sleep(uint64_t us);
/* Sleeps again after each wake-up by a message. */
void fiber_sleep_fully(uint64_t duration_us);

void proc_start(struct proc *p);
/* Does not return if a process kills itself. */
void proc_kill(struct proc *p);
/* Marks an I/O operation, at which the running process may crash. */
void sim_point(const char *what);

/* Adds a line to the story, which is the event log of the run. */
void sim_log(const char *who, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Chooses the transaction whose lines are highlighted when the story is saved. */
void sim_about(uint64_t session, uint64_t sequence);
/* Reports a failed check and ends the run of this seed. */
void sim_fail(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));
void sim_count(enum fault f);
/* Mixes `x` into the digest that --twice compares. */
void sim_mix(uint64_t x);

/* sim_uv */

void loop_new(struct proc *p, void *uv_loop);
/* Runs fn(arg) in the process's loop after the delay, unless the process has died in the meantime. */
void loop_post(struct proc *p, uint64_t delay_us, void (*fn)(void *arg), void *arg);
void loop_wake(struct proc *p);

/* sim_net */

void net_proc_gone(struct proc *p);
bool net_readable(int fd);
void net_cut(unsigned from, unsigned to, bool cut);
/* Closes a node's connections to another process, and fails their redial. */
void net_refuse(const struct proc *node, const struct proc *to);
void net_heal(void);
/* Drops what is still on its way to or from the process, as for a machine that is installed anew. */
void net_forget(const struct proc *p);
/* Replays some of the latest requests to the process. */
void net_echo(const struct proc *p);
bool net_is_cut(const struct proc *from, const struct proc *to);
/* The rates of network faults, per 10,000 packets. */
struct net_weather {
    unsigned drop, duplicate, slow, replay;
};
extern struct net_weather net_weather;

/* sim_posix and sim_disk: descriptors from SIM_FD on are simulated */

enum { SIM_FD = 100000, SIM_FD_SOCKET = 0, SIM_FD_EVENT = 100000, SIM_FD_FILE = 200000 };

bool event_readable(int fd);
/* disk_close_all() simulates the end of a process, and disk_crash() a power failure. */
void disk_close_all(unsigned node);
void disk_crash(unsigned node);
/* Makes the next write or sync fail. */
void disk_break(unsigned node);
void disk_wipe(unsigned node);
/* An image has the directory as a killed process would leave it. It is never freed. */
struct disk_image *disk_save(unsigned node);
void disk_restore(unsigned node, const struct disk_image *image);
/* Returns the bytes that the file would at least have after a power failure. NULL: it might be missing. */
const uint8_t *disk_read_durable(unsigned node, const char *name, size_t *len);
extern bool disk_recovers[SIM_NODES]; /* true while the node recovers its log */
void posix_proc_gone(struct proc *p);

/* sim_world */

void world_run(void);
bool world_calm(void); /* true while no faults are injected */
void world_proc_gone(struct proc *p);
/* Sometimes kills the process before it has synced its writes. It restarts at once and then loses power. */
void world_trip(struct proc *p);

/* sim_cover*: each calls cover_judge() for one transition table and returns its result. */

unsigned cover_print(FILE *out, const struct tally *t, bool all);
unsigned cover_print_agent(FILE *out, const struct tally *t, bool all);
unsigned cover_print_client(FILE *out, const struct tally *t, bool all);

#endif
