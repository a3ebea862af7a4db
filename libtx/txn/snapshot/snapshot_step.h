/* snapshot_step: the snapshots of libtx_step.h. A worker thread runs the blocking open or close, so that each
 * of their rules exists once. When it needs the connections, it hands the round to tx_snapshot_step() and
 * sleeps. So only the caller's thread touches a tx_conn. */
#ifndef ASSENT_LIBTX_TXN_SNAPSHOT_SNAPSHOT_STEP_H
#define ASSENT_LIBTX_TXN_SNAPSHOT_SNAPSHOT_STEP_H

#include "libtx/txn/snapshot/snapshot.h"

/* For the worker: returns when the caller's steps have finished the round. */
void snapshot_steps_run(struct snapshot_steps *steps, struct snapshot_round *round);
/* The abandon() of every driver whose SQL the caller executes. */
void snapshot_steps_abandon(struct snapshot_conn *p);
/* Makes the caller step again, because one of the connections has been freed. */
void snapshot_steps_wake(const tx_snapshot *s);
/* Waits for the end of the operation in progress, lets go of the connections, and frees s->steps. Connections
 * that may be in the snapshot's transactions become unusable. */
void snapshot_steps_free(tx_snapshot *s);

#endif
