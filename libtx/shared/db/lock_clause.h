/* lock_clause: whether the text of a remote statement asks for locks. Pure.
 *
 * It also finds the words in literals and comments. That only makes a reader end later.
 */
#ifndef ASSENT_DB_LOCK_CLAUSE_H
#define ASSENT_DB_LOCK_CLAUSE_H

enum lock_clause {
    LOCK_CLAUSE_NONE,
    LOCK_CLAUSE_OTHER, /* another lock on rows, a lock on a table, or an advisory lock */
    LOCK_CLAUSE_FOR_UPDATE,
};

enum lock_clause lock_clause_find(const char *sql);

#endif
