/* wire_table: one row for each type of message. The codec, the check of permissions and the client's queues all
 * read it. A type without a row does not compile, nor does a row that leaves a column out.
 *
 * Every row begins with the type, its name in errors and audit lines, its codec (`decide` stands for
 * code_decide() in wire.c), and its size limit in bytes. A request's row goes on with the fields of
 * struct wire_request, where `m` is the message. */
#ifndef ASSENT_PROTOCOL_WIRE_TABLE_H
#define ASSENT_PROTOCOL_WIRE_TABLE_H

#include "libtx/shared/protocol/role.h"
#include "libtx/shared/protocol/wire.h"

enum { NO_SESSION = 0 /* a group numbers its sessions from 1 */ };

/* How the two ends treat a request. */
struct wire_request {
    enum wire_type answer; /* the type of a successful answer; WIRE_ERROR: only a failure is answered */
    /* It may free something that other requests wait for, such as a database connection. So the client must not
     * queue it behind them. A branch's first statement frees nothing, because the branch holds nothing yet. */
    bool frees;
    unsigned extra_ms; /* how long the receiver may delay its answer on purpose */

    /* Only a request to a coordinator has the following. An agent accepts every client, and checks who began
     * the branch. */
    unsigned roles;   /* enum role: the sender needs one of these */
    const char *act;  /* how a denial names the request: "commit" in "may not commit" */
    uint64_t session; /* the sender must own this session */
    bool knows_group; /* the request shows that its sender has worked with a group before */
};

/* clang-format off */
#define WIRE_COORDINATOR_REQUESTS(ROW)                                                                       \
    ROW(WIRE_OPEN_SESSION, "open_session", open_session, MESSAGE_LIMIT,                                      \
        .answer = WIRE_SESSION, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT,                         \
        .act = "open a session", .session = NO_SESSION, .knows_group = m->open_session.group != 0)           \
    ROW(WIRE_DECIDE, "decide", decide, MESSAGE_LIMIT,                                                        \
        .answer = WIRE_DECIDED, .frees = true, .extra_ms = 0, .roles = ROLE_CLIENT, .act = "commit",         \
        .session = m->decide.id.session, .knows_group = true)                                                \
    ROW(WIRE_HEARTBEAT, "heartbeat", heartbeat, MESSAGE_LIMIT,                                               \
        .answer = WIRE_HEARTBEAT_OK, .frees = true, .extra_ms = 0, .roles = ROLE_CLIENT,                     \
        .act = "keep a session open", .session = m->heartbeat.session,                                       \
        .knows_group = m->heartbeat.session != 0)                                                            \
    ROW(WIRE_CLOSE_SESSION, "close_session", heartbeat, MESSAGE_LIMIT,                                       \
        .answer = WIRE_CLOSED, .frees = true, .extra_ms = 0, .roles = ROLE_CLIENT,                           \
        .act = "close a session", .session = m->heartbeat.session, .knows_group = m->heartbeat.session != 0) \
    ROW(WIRE_OUTCOME, "outcome", outcome, MESSAGE_LIMIT,                                                     \
        .answer = WIRE_OUTCOME_IS, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT,                      \
        .act = "ask for an outcome", .session = m->outcome.id.session, .knows_group = false)                 \
    ROW(WIRE_LOCATE, "locate", locate, MESSAGE_LIMIT,                                                        \
        .answer = WIRE_LOCATED, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT | ROLE_AGENT,            \
        .act = "look for an agent", .session = NO_SESSION, .knows_group = m->locate.group != 0)              \
    ROW(WIRE_PULL, "pull", pull, MESSAGE_LIMIT,                                                              \
        .answer = WIRE_WORK, .frees = false, .extra_ms = m->pull.is_instance ? INSTANCE_PULL_MS : 0,         \
        .roles = ROLE_AGENT, .act = "pull work",                                                             \
        .session = NO_SESSION, .knows_group = true /* an agent sends it only to a node that has led */)      \
    ROW(WIRE_ADMIN, "admin", admin, MESSAGE_LIMIT,                                                           \
        .answer = WIRE_ADMIN_REPLY, .frees = false, .extra_ms = 0, .roles = ROLE_OPERATOR | ROLE_OBSERVER,   \
        .act = "use txadmin", .session = NO_SESSION, .knows_group = false)                                   \
    ROW(WIRE_IDENTIFY, "identify", locate, MESSAGE_LIMIT,                                                    \
        .answer = WIRE_IDENTITY, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT,                        \
        .act = "ask which database a resource is", .session = NO_SESSION, .knows_group = false)              \
    ROW(WIRE_PAUSE, "hold", pause, MESSAGE_LIMIT,                                                            \
        .answer = WIRE_PAUSED, .frees = m->pause.n_resources == 0, .extra_ms = 0, .roles = ROLE_CLIENT,      \
        .act = "open a snapshot", .session = NO_SESSION, .knows_group = false)                               \
    ROW(WIRE_RESOLVED, "resolved", outcome, MESSAGE_LIMIT,                                                   \
        .answer = WIRE_ERROR, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT,                           \
        .act = "report finished branches", .session = m->outcome.id.session, .knows_group = true)            \
    ROW(WIRE_LOCK, "lock", lock, MESSAGE_LIMIT,                                                              \
        .answer = WIRE_LOCKED, .frees = true,                                                                \
        .extra_ms = lock_request_awaits(&m->lock.request) ? LOCK_WATCH_MS : 0, .roles = ROLE_CLIENT,         \
        .act = "use a lock", .session = m->lock.id.session, .knows_group = true)                             \
    ROW(WIRE_DELEGATION, "job", delegation, MESSAGE_LIMIT,                                                   \
        .answer = WIRE_FINISHED, .frees = m->delegation.op == DELEGATION_OP_CANCEL,                          \
        .extra_ms = DELEGATION_ANSWER_MS, .roles = ROLE_CLIENT, .act = "give an agent a job",                \
        .session = m->delegation.id.session, .knows_group = true)                                            \
    ROW(WIRE_JOIN, "join", join, MESSAGE_LIMIT,                                                              \
        .answer = WIRE_JOINED, .frees = false, .extra_ms = 0, .roles = ROLE_CLIENT,                          \
        .act = "join a transaction", .session = m->join.id.session, .knows_group = true)                     \
    ROW(WIRE_VOTING, "voting", voting, MESSAGE_LIMIT,                                                        \
        .answer = WIRE_OUTCOME_IS, .frees = true, .extra_ms = m->voting.kept != 0 ? KEEP_MS : 0,             \
        .roles = ROLE_CLIENT,                                                                                \
        .act = "report a service's part", .session = m->voting.id.session, .knows_group = true)

#define WIRE_AGENT_REQUESTS(ROW)                                                                             \
    ROW(WIRE_EXEC, "exec", exec, ROWS_LIMIT,                                                                 \
        .answer = WIRE_ROWS, .frees = m->exec.number > 1, .extra_ms = 0)                                     \
    ROW(WIRE_FINISH, "finish", finish, MESSAGE_LIMIT,                                                        \
        .answer = WIRE_FINISHED, .frees = true, .extra_ms = 0)

#define WIRE_ANSWERS(ROW)                                                                                    \
    ROW(WIRE_SESSION, "session", session, MESSAGE_LIMIT)                                                     \
    ROW(WIRE_DECIDED, "decided", decided, MESSAGE_LIMIT)                                                     \
    ROW(WIRE_HEARTBEAT_OK, "heartbeat_ok", heartbeat_ok, MESSAGE_LIMIT)                                      \
    ROW(WIRE_CLOSED, "closed", nothing, MESSAGE_LIMIT)                                                       \
    ROW(WIRE_OUTCOME_IS, "outcome_is", outcome_is, MESSAGE_LIMIT)                                            \
    ROW(WIRE_LOCATED, "located", located, MESSAGE_LIMIT)                                                     \
    ROW(WIRE_WORK, "work", work, WORK_LIMIT)                                                                 \
    ROW(WIRE_ADMIN_REPLY, "admin_reply", admin, MESSAGE_LIMIT)                                               \
    ROW(WIRE_ROWS, "rows", rows, ROWS_LIMIT)                                                                 \
    ROW(WIRE_FINISHED, "finished", finished, MESSAGE_LIMIT)                                                  \
    ROW(WIRE_ERROR, "error", error, MESSAGE_LIMIT)                                                           \
    ROW(WIRE_IDENTITY, "identity", identity, MESSAGE_LIMIT)                                                  \
    ROW(WIRE_PAUSED, "held", paused, MESSAGE_LIMIT)                                                          \
    ROW(WIRE_LOCKED, "locked", locked, MESSAGE_LIMIT)                                                        \
    ROW(WIRE_JOINED, "joined", joined, MESSAGE_LIMIT)
/* clang-format on */

/* Turns rows into case labels, as in WIRE_ANSWERS(WIRE_CASE). A receiver lists the other receivers' messages
 * this way instead of writing `default`, so that the compiler reports a request that it does not handle. */
#define WIRE_CASE(type, ...) case type:

/* Returns all zeros if the message is not a request. */
struct wire_request wire_describe_request(const struct wire_message *m);

bool wire_is_for_coordinator(enum wire_type type);

#endif
