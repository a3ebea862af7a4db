/* lock_clause: whether the text of a remote statement asks for locks. Pure.
 *
 * It also finds the words in literals and comments. Then a branch that only reads ends later than necessary,
 * which is harmless.
 */
#ifndef ASSENT_DB_LOCK_CLAUSE_H
#define ASSENT_DB_LOCK_CLAUSE_H

#include <stdbool.h>

/* Looks for a lock on rows, a lock on a table, or an advisory lock. */
bool lock_clause_is_in(const char *sql);

#endif
