/* writer: makes the queued records durable, with one forced write for all. Times are since 1970. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_WRITER_H
#define ASSENT_PARTICIPANT_JOURNAL_WRITER_H

#include "participant/journal/state.h"

/* Puts the queued records into a frame, unless a failed frame must be written again. Returns whether there is a
 * frame. A prepare for which no room can be made votes no. */
bool journal_compose(struct journal *j, uint64_t now_ms);
/* Writes and forces the frame. Returns 0 or a negated errno. journal_add() may run meanwhile. */
int journal_force(const struct journal *j);
/* Takes the result of journal_force(), and answers the prepares and rollbacks. */
void journal_finish_write(struct journal *j, int forced);
/* Begins a new log with `room` free bytes. The store must have every commit durably. After a failure the
 * current log stays in use. */
int journal_begin_log(struct journal *j, uint64_t room, uint64_t now_ms, struct tx_error *e);

#endif
