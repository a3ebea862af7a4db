/* turns: a lock that alternates between two kinds of threads; see turns.h. */
#include "participant/journal/turns.h"

#include "libtx/shared/util/thread.h"

void journal_turns_init(struct journal_turns *t)
{
    pthread_mutex_init(&t->program, NULL);
    pthread_mutex_init(&t->next, NULL);
    pthread_mutex_init(&t->current, NULL);
    atomic_init(&t->owner, 0);
}

void journal_turns_release(struct journal_turns *t)
{
    pthread_mutex_destroy(&t->program);
    pthread_mutex_destroy(&t->next);
    pthread_mutex_destroy(&t->current);
}

void journal_turns_take(struct journal_turns *t, enum journal_turn turn)
{
    if (turn == TURN_PROGRAM)
        pthread_mutex_lock(&t->program);
    pthread_mutex_lock(&t->next);
    pthread_mutex_lock(&t->current);
    pthread_mutex_unlock(&t->next);
    t->owner = (uintptr_t)pthread_self();
    t->turn = turn;
    t->cancel_state = thread_block_cancel();
}

void journal_turns_end(struct journal_turns *t)
{
    enum journal_turn turn = t->turn;
    int cancel_state = t->cancel_state;

    t->owner = 0;
    pthread_mutex_unlock(&t->current);
    if (turn == TURN_PROGRAM)
        pthread_mutex_unlock(&t->program);
    thread_restore_cancel(cancel_state);
}

bool journal_turns_is_mine(const struct journal_turns *t)
{
    return t->owner == (uintptr_t)pthread_self();
}
