/* gate: keeps work away from a connection until it is known to lead to the resource's current, writable
 * primary.
 *
 * A driver checks which server each new connection leads to, and refuses a replica. All its connections lead to
 * one server. Before it switches to another server, it closes them, fails the calls that wait, and reports the
 * resource as down. Only branches may go on waiting, because the gate holds them back.
 *
 * Each time the resource comes up, a new generation begins. The leader checks the server, and its verdict is
 * valid only for that generation. Until the verdict arrives, the agent finishes no branch, and the driver
 * starts none.
 *
 * The gate also postpones the deletion of old receipts. After a long absence of the agent, the leader still has
 * to ask for those of the last commits, and would take a deleted one for a lost commit. The agent is in contact
 * while it has a leader and the gate is open.
 *
 * The functions for drivers accept NULL, which allows everything. Pure. */
#ifndef ASSENT_PARTICIPANT_RM_GATE_H
#define ASSENT_PARTICIPANT_RM_GATE_H

#include "libtx/shared/protocol/standing.h"

enum {
    RM_GATE_WAIT_MS = 5000,    /* how long a branch waits for the leader's verdict */
    RM_GATE_ABSENCE_MS = 5000, /* a longer time without contact is an absence; an election is shorter */
    RM_GATE_KEEP_MS = 15000,   /* how long old receipts stay after an absence or a reconnect */
};

/* The error of a branch or call whose server was replaced. The first two words must stay, because released
 * clients match them to decide on a retry. */
#define RM_REPLACED_TEXT "connection lost: the server has restarted, or another one has taken its place"

struct rm_gate {
    struct server_id server; /* the server that the newest connection leads to */
    uint64_t generation;     /* 0 while the resource is down, and for a kind without servers */
    enum standing standing;
    uint64_t contact_ms;    /* when the agent was last in contact */
    uint64_t keep_until_ms; /* old receipts stay until a contact at this time; 0: the wait has not begun */
};

/* For drivers */

/* Notes where a new connection leads. Call it before reporting the resource as up. Returns whether the previous
 * connection led elsewhere. */
bool rm_gate_note_server(struct rm_gate *g, struct server_id server);
/* Whether a branch may use a connection now. rm_ops.resume() is called after each verdict. */
bool rm_gate_is_open(const struct rm_gate *g);
/* For a branch that has waited for `waited_ms`: returns why it must fail with TX_EUNREACHABLE, or NULL if it
 * may go on waiting. */
const char *rm_gate_refusal(const struct rm_gate *g, uint64_t waited_ms);
/* Whether the driver may delete old receipts now. */
bool rm_gate_may_prune(const struct rm_gate *g, uint64_t now_ms);

/* For the agent */

/* The resource has come up. `generation` is a number that no earlier generation had. */
void rm_gate_begin(struct rm_gate *g, uint64_t generation);
/* The resource has gone down. */
void rm_gate_end(struct rm_gate *g);
/* Records the leader's verdict. Returns false if it changes nothing, or is for another generation. */
bool rm_gate_take_verdict(struct rm_gate *g, uint64_t generation, enum standing standing);
/* Call this at every tick while a leader serves the agent. */
void rm_gate_note_leader(struct rm_gate *g, uint64_t now_ms);

#endif
