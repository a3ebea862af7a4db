/* restore_point: PostgreSQL's part in restore points and snapshots. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_RESTORE_POINT_H
#define ASSENT_PARTICIPANT_POSTGRESQL_RESTORE_POINT_H

#include "participant/postgresql/driver.h"

/* SQL that needs PG_OWN_NAMES: the two conditions for a restore point on a primary. */
#define PG_LOGS_FOR_POINTS "current_setting('wal_level') <> 'minimal'"
#define PG_MAY_CREATE_POINTS "has_function_privilege('pg_create_restore_point(text)', 'EXECUTE')"
#define PG_POINTS_TEXT "the agent's role may not call pg_create_restore_point()"
#define PG_HIDDEN_WAL_TEXT "the server hides its WAL"
#define PG_POINTS_REMEDY "run sql/setup-postgresql.sql in this database as a superuser, with regrant=on"

void rm_pg_restore_point(struct rm *rm, enum point_step step, const char *target, rm_json_cb done, void *arg);

#endif
