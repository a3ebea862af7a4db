/* turns: the lock of a journal and its store. The journal's own work and the program's calls get it in turn. A
 * plain mutex would let the program's threads keep it from the journal, which alone can finish a commit. */
#ifndef ASSENT_PARTICIPANT_JOURNAL_TURNS_H
#define ASSENT_PARTICIPANT_JOURNAL_TURNS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum journal_turn { TURN_JOURNAL, TURN_PROGRAM };

/* A thread takes the mutexes in this order. */
struct journal_turns {
    pthread_mutex_t program; /* held throughout a TURN_PROGRAM, so that only one such thread competes */
    pthread_mutex_t next; /* held while waiting for `current`, so that its owner cannot take it again first */
    pthread_mutex_t current;
    atomic_uintptr_t owner; /* the thread that holds `current`; 0: none */
    enum journal_turn turn;
    int cancel_state; /* of the owner */
};

void journal_turns_init(struct journal_turns *t);
void journal_turns_release(struct journal_turns *t);
/* Waits for the lock, which this thread must not have. Postpones pthread_cancel() until the turn ends. */
void journal_turns_take(struct journal_turns *t, enum journal_turn turn);
void journal_turns_end(struct journal_turns *t);
bool journal_turns_is_mine(const struct journal_turns *t);

#endif
