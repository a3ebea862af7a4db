/* pool_internal: what pool.c and silence.c need from each other. Drivers use only pool.h. */
#ifndef ASSENT_PARTICIPANT_RM_POOL_INTERNAL_H
#define ASSENT_PARTICIPANT_RM_POOL_INTERNAL_H

#include "participant/rm/pool.h"

/* pool.c */

/* Returns an idle connection that suits `op`, which may be NULL; or NULL. */
struct rm_conn *rm_pool_find_idle(struct rm_pool *p, const struct rm_operation *op);
/* Returns the oldest connection that has finished opening, or NULL. */
struct rm_conn *rm_pool_first_open(const struct rm_pool *p);
/* Whether the pool is backing off after a failed login. */
bool rm_pool_pauses(const struct rm_pool *p);
/* Whether a login that only tests the server may begin. It may exceed the pool's limit by one. */
bool rm_pool_has_room_for_trial(const struct rm_pool *p);
/* Opens a connection. Only `tries_all` and `pace` of `how` count. */
void rm_pool_dial(struct rm_pool *p, enum rm_conn_purpose purpose, struct dial how);

/* silence.c */

/* Probes the server, and gives up the addresses and connections that do not answer. Call it at each tick. */
void rm_silence_watch(struct rm_pool *p, uint64_t now);
/* Writes why a broken connection is closed. */
void rm_silence_explain(const struct rm_conn *c, char why[TEXT_LIMIT + 1]);

#endif
