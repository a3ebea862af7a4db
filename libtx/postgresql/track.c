/* track: derives a transaction's fate from command tags. */
#include "libtx/postgresql/track.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool pg_track_needs_marker(const struct pg_track *t)
{
    return t->savepoint || t->uses_savepoints;
}

void pg_track_begin(struct pg_track *t, bool in_block)
{
    struct pg_track before = *t;

    *t = (struct pg_track){.fate = PG_HELD, .in_block = true, .uses_savepoints = before.uses_savepoints};
    if (!in_block)
        return;
    t->savepoint = before.savepoint;
    t->wrote = before.wrote;
    t->notified = before.notified;
    t->unmarked = before.savepoint || !pg_track_needs_marker(&before);
}

static bool track_is(const char *tag, const char *command)
{
    return strcmp(tag, command) == 0;
}

bool pg_tag_commits(const char *tag)
{
    return track_is(tag, "COMMIT") || track_is(tag, "PREPARE TRANSACTION");
}

const char *pg_tag_ending(const char *tag, enum pg_block status)
{
    if (track_is(tag, "ROLLBACK"))
        return status != BLOCK_OPEN ? "ROLLBACK" : NULL;
    if (!pg_tag_commits(tag))
        return NULL;
    return track_is(tag, "COMMIT") ? "COMMIT" : "PREPARE TRANSACTION";
}

bool pg_track_has_ended(const struct pg_track *t)
{
    return t->fate != PG_HELD && t->fate != PG_DOUBTFUL;
}

/* Returns the fate after a successful command. A failed transaction accepts only commands that end it. So if
 * another command succeeds after an error, that error came from the COMMIT itself, and the transaction was over
 * with it. */
static enum pg_fate track_next(const struct pg_track *t, const char *tag)
{
    if (pg_track_has_ended(t))
        return t->fate;
    if (track_is(tag, "ROLLBACK"))
        return t->savepoint ? PG_DOUBTFUL : PG_ROLLED_BACK;
    if (t->failed)
        return PG_ROLLED_BACK;
    if (track_is(tag, "COMMIT") && t->fate == PG_HELD)
        return PG_COMMITTED;
    return pg_tag_commits(tag) ? PG_UNKNOWN : t->fate;
}

bool pg_tag_writes(const char *tag)
{
    static const char *const commands[] = {"INSERT ", "UPDATE ", "DELETE ", "MERGE "};

    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (strncmp(tag, commands[i], strlen(commands[i])) == 0)
            return strtoull(strrchr(tag, ' '), NULL, 10) > 0;
    }
    return false;
}

/* Clears what is known about the connection's current transaction, because that has ended or its effects are
 * unknown. */
static void track_forget(struct pg_track *t)
{
    t->in_block = t->savepoint = t->wrote = t->notified = false;
}

/* Notes whether a command after a ROLLBACK may have committed work. Call it after updating the fate. A command
 * that follows an error shows that the block is over. */
static void track_note_later(struct pg_track *t, const char *tag, bool begins)
{
    bool ends = pg_tag_commits(tag);
    bool is_in_block = t->in_block && !t->failed;

    t->left_chain |= t->fate != PG_HELD && (begins || ends);
    if (t->fate == PG_HELD || begins || track_is(tag, "ROLLBACK") || track_is(tag, "SET") ||
        track_is(tag, "RESET") || track_is(tag, "SHOW") || track_is(tag, "DISCARD ALL"))
        return;
    t->ran_after_end |= t->fate == PG_ROLLED_BACK && (is_in_block ? ends : !ends);
    t->ran_after_doubt |= t->fate == PG_DOUBTFUL && !t->begun_again && !t->stays_in_block;
}

void pg_track_command(struct pg_track *t, const char *tag)
{
    bool begins = track_is(tag, "BEGIN") || track_is(tag, "START TRANSACTION");

    if (*tag == '\0')
        return;
    t->fate = track_next(t, tag);
    track_note_later(t, tag, begins);
    if (t->failed && !track_is(tag, "ROLLBACK"))
        t->in_block = false;
    if (pg_tag_commits(tag) || (track_is(tag, "ROLLBACK") && !t->savepoint) ||
        (begins && (!t->in_block || t->failed)))
        track_forget(t);
    t->failed = false;
    t->in_block = t->in_block || begins;
    t->begun_again = t->begun_again || (begins && t->fate == PG_DOUBTFUL);
    t->wrote = (t->wrote && !track_is(tag, "ROLLBACK")) || pg_tag_writes(tag);
    t->notified = t->notified || track_is(tag, "NOTIFY");
    t->unmarked = t->unmarked || track_is(tag, "RESET");
    t->savepoint = t->savepoint || track_is(tag, "SAVEPOINT");
    t->uses_savepoints = t->uses_savepoints || track_is(tag, "SAVEPOINT");
    t->stays_in_block = t->stays_in_block && !track_is(tag, "ROLLBACK");
    t->saved_again = t->saved_again || (track_is(tag, "SAVEPOINT") && t->fate == PG_DOUBTFUL);
    if (track_is(tag, "RELEASE") && !t->saved_again) /* the branch's savepoint has survived the ROLLBACK */
        pg_track_confirm(t);
    if (track_is(tag, "SAVEPOINT") || track_is(tag, "RELEASE")) /* both fail outside of a block */
        pg_track_status(t, BLOCK_OPEN);
}

void pg_track_error(struct pg_track *t, const char *sqlstate, const char *text)
{
    if (t->failed)
        return;
    t->failed = true;
    snprintf(t->sqlstate, sizeof t->sqlstate, "%s", sqlstate);
    snprintf(t->text, sizeof t->text, "%s", text);
}

void pg_track_status(struct pg_track *t, enum pg_block status)
{
    if (status == BLOCK_NONE) {
        t->fate = pg_track_fate(t, status);
    } else if (status == BLOCK_FAILED) {
        pg_track_error(t, "", "");
    } else if (status == BLOCK_OPEN && t->fate == PG_DOUBTFUL && !t->begun_again) {
        t->stays_in_block = true;
        t->ran_after_doubt = false;
    }
}

void pg_track_confirm(struct pg_track *t)
{
    if (t->fate != PG_DOUBTFUL)
        return;
    t->fate = PG_HELD;
    t->ran_after_doubt = t->begun_again = t->saved_again = t->left_chain = false;
}

void pg_track_lost(struct pg_track *t)
{
    if (!pg_track_has_ended(t))
        t->fate = PG_ROLLED_BACK;
    t->was_closed = true;
    track_forget(t);
}

enum pg_fate pg_track_fate(const struct pg_track *t, enum pg_block status)
{
    if (pg_track_has_ended(t))
        return t->fate;
    if (status == BLOCK_NONE) /* without a ROLLBACK or an error, libtx must have missed a result */
        return t->fate == PG_DOUBTFUL || t->failed ? PG_ROLLED_BACK : PG_UNKNOWN;
    if (status == BLOCK_UNKNOWN) /* the loss undoes everything, unless a ROLLBACK may have ended the block */
        return t->fate == PG_DOUBTFUL && (!t->stays_in_block || t->begun_again) ? PG_ROLLED_BACK : PG_HELD;
    if (status == BLOCK_FAILED)
        return t->fate == PG_DOUBTFUL && t->begun_again ? PG_ROLLED_BACK : PG_HELD;
    return t->failed ? PG_DOUBTFUL : t->fate;
}

enum pg_fate pg_track_marked(const struct pg_track *t, bool marked)
{
    if (marked)
        return PG_HELD;
    if (!t->unmarked)
        return PG_ROLLED_BACK;
    return t->begun_again ? PG_DOUBTFUL : PG_HELD;
}

enum pg_fate pg_track_overrun(const struct pg_track *t, enum pg_fate fate, enum pg_block status)
{
    if ((status == BLOCK_OPEN || status == BLOCK_FAILED) && !t->left_chain)
        return fate; /* it was ROLLBACK AND CHAIN, and the later commands are still uncommitted */
    if (fate == PG_ROLLED_BACK && status == BLOCK_UNKNOWN && !t->was_closed)
        return PG_OVERRUN; /* the statement that discovered the loss may have committed */
    return fate == PG_ROLLED_BACK && (t->ran_after_end || t->ran_after_doubt) ? PG_OVERRUN : fate;
}
