/* sim_streamed: a server with an asynchronous standby, which has only what somebody has waited for. */
#ifndef ASSENT_SIM_STREAMED_H
#define ASSENT_SIM_STREAMED_H

#include "tests/sim/sim_server.h"

/* Returns whether the server has such a standby. No fault then loses its commits, so an alarm is always false.
 */
bool sim_is_streamed(unsigned server);

/* These take a request that the server has just executed. The first one adds the level to the evidence. */
void sim_streamed_note_vote(struct server_request *r);
void sim_streamed_note_commit(const struct server_request *r, const struct work_item *w);
void sim_streamed_note_wait(unsigned server);

/* Fails over now and then, and checks the result. `leader` may be NULL. */
void sim_streamed_tick(const struct proc *leader);

#endif
