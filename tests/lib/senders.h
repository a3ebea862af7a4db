/* senders: for every type of message, a valid example and the roles that may send it to a coordinator and to an
 * agent. The examples name a session that does not exist. Include it in only one file of a program. */
#ifndef ASSENT_TESTS_SENDERS_H
#define ASSENT_TESTS_SENDERS_H

#include "libtx/shared/net/keys.h"
#include "libtx/shared/protocol/wire.h"

#define SENDERS_ID    \
    {                 \
        1, 4711, 1, 2 \
    }
#define SENDERS_EXEC                                                                                           \
    {                                                                                                          \
        .id = SENDERS_ID, .branch = 1, .number = 1, .timeout_ms = 5000, .resource = "a", .statement = "SELECT" \
    }

static const struct sender_rule {
    struct wire_message message;
    unsigned to_coordinator, to_agent;
} senders[] = {
    {{WIRE_OPEN_SESSION, .open_session = {99, 5000, 5000, "test", 0}}, ROLE_CLIENT, 0},
    {{WIRE_SESSION, .session = {.group = 1, .session = 4711}}, 0, 0},
    {{WIRE_DECIDE, .decide = {.id = SENDERS_ID, .verdict = VERDICT_ABORT, .wait = WAIT_DECIDED}},
     ROLE_CLIENT,
     0},
    {{WIRE_DECIDED, .decided = {.verdict = VERDICT_ABORT}}, 0, 0},
    {{WIRE_HEARTBEAT, .heartbeat = {.session = 4711, .nonce = 2}}, ROLE_CLIENT, 0},
    {{.type = WIRE_HEARTBEAT_OK}, 0, 0},
    {{WIRE_CLOSE_SESSION, .heartbeat = {.session = 4711, .nonce = 2}}, ROLE_CLIENT, 0},
    {{.type = WIRE_CLOSED}, 0, 0},
    {{WIRE_OUTCOME, .outcome = {SENDERS_ID}}, ROLE_CLIENT, 0},
    {{WIRE_OUTCOME_IS, .outcome_is = {TX_OUTCOME_FORGOTTEN}}, 0, 0},
    {{WIRE_LOCATE, .locate = {.resource = "bank_a"}}, ROLE_CLIENT | ROLE_AGENT, 0},
    {{WIRE_LOCATED,
      .located = {.n_agents = 1, .agents = &(struct wire_located_agent){"tcp://127.0.0.1:1", NULL, 1}}},
     0,
     0},
    {{WIRE_PULL, .pull = {.instance = 5, .number = 1, .name = "agent"}}, ROLE_AGENT, 0},
    {{WIRE_WORK, .work = {.group = 1}}, 0, 0},
    {{WIRE_ADMIN, .admin = {"{\"verb\": \"status\"}"}}, ROLE_OPERATOR | ROLE_OBSERVER, 0},
    {{WIRE_ADMIN_REPLY, .admin = {"{}"}}, 0, 0},
    {{WIRE_EXEC, .exec = SENDERS_EXEC}, 0, ROLE_CLIENT},
    {{WIRE_ROWS, .rows = {.code = TX_ESTATEMENT, .text = "no"}}, 0, 0},
    {{WIRE_FINISH, .finish = {.op = FINISH_ROLLBACK, .id = SENDERS_ID, .branch = 1, .resource = "a"}},
     0,
     ROLE_CLIENT},
    {{.type = WIRE_FINISHED}, 0, 0},
    {{WIRE_ERROR, .error = {.code = TX_EBUSY, .text = "no"}}, 0, 0},
    {{WIRE_IDENTIFY, .locate = {.resource = "bank_a"}}, ROLE_CLIENT, 0},
    {{.type = WIRE_IDENTITY}, 0, 0},
    {{WIRE_PAUSE, .pause = {77, 88, 1, (const char *const[]){"bank_a"}}}, ROLE_CLIENT, 0},
    {{WIRE_PAUSED, .paused = {TX_ETIMEOUT, "no", 88}}, 0, 0},
    {{WIRE_RESOLVED, .outcome = {SENDERS_ID}}, ROLE_CLIENT, 0},
    {{WIRE_LOCK, .lock = {SENDERS_ID, {LOCK_REQUIRE, 1, 5, 6, 7, "stock/7"}}}, ROLE_CLIENT, 0},
    {{WIRE_LOCKED, .locked = {LOCK_BROKEN, 9, "stock/7"}}, 0, 0},
    {{WIRE_DELEGATION,
      .delegation = {DELEGATION_OP_LOOK_UP, SENDERS_ID, 1, "bank_a", "7/1 a", .xid = "5", .incarnation = ""}},
     ROLE_CLIENT,
     0},
    {{WIRE_JOIN, .join = {SENDERS_ID, "no context", "shop"}}, ROLE_CLIENT, 0},
    {{WIRE_JOINED, .joined = {.code = TX_EREFUSED, .text = "no"}}, 0, 0},
    {{WIRE_VOTING, .voting = {SENDERS_ID, SENDERS_ID}}, ROLE_CLIENT, 0},
};

enum { SENDERS = sizeof senders / sizeof *senders };
_Static_assert((int)SENDERS == (int)WIRE_LAST,
               "each type of message needs a row, in the order of enum wire_type");

#endif
