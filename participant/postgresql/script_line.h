/* script_line: the line of an error in a script of txadmin exec. */
#ifndef ASSENT_POSTGRESQL_SCRIPT_LINE_H
#define ASSENT_POSTGRESQL_SCRIPT_LINE_H

#include <libpq-fe.h>

/* Counts from 1. Returns 0 if the error is not from such a script, or the server gives no position in it. */
unsigned rm_pg_script_line(const PGconn *pg, const PGresult *error);

#endif
