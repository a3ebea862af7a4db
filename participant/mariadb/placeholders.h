/* placeholders: makes MySQL give a placeholder the type of its value, as MariaDB does. Pure.
 *
 * MySQL derives the type from the statement, and silently converts the value (MySQL 8.4 manual, "PREPARE
 * Statement"). It computes `? * ?` in floating point, and ADDTIME(?, …) drops the date. So a number or a time
 * in an expression gets a cast around its placeholder. The values still travel as parameters. */
#ifndef ASSENT_PARTICIPANT_MARIADB_PLACEHOLDERS_H
#define ASSENT_PARTICIPANT_MARIADB_PLACEHOLDERS_H

#include "participant/rm/rm.h"

/* Returns the statement's text with the casts; the caller frees it. Returns NULL if the text does not show one
 * placeholder for each value. `has_escapes` says whether a backslash in a string escapes the next character. */
char *placeholders_cast(const struct rm_statement *s, bool has_escapes);

#endif
