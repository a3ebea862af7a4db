/* postgresql_snapshot: SQL that finds the tables which a transaction's snapshot no longer shows as they were.
 * PostgreSQL reads rows by the snapshot, but finds names, files and partitions in the present catalog. So a
 * table that was rewritten or replaced since looks empty, without any error (PostgreSQL 15 manual, 13.6
 * "Caveats").
 *
 * ◆ The query compares the two views: it reads the catalog's tables by the snapshot, and the functions that it
 * calls answer for the present. It locks no table of the user and needs no privilege on one. Locks that kept
 * such changes out would make commits queue behind a waiting ALTER TABLE.
 *
 * A session refreshes its catalog caches only when it takes a lock that it does not hold yet. The savepoint
 * releases the query's locks, so that it can be repeated in one transaction. */
#ifndef ASSENT_DB_POSTGRESQL_SNAPSHOT_H
#define ASSENT_DB_POSTGRESQL_SNAPSHOT_H

/* Returns one row: the first three names and the number of further ones, as text; "" for none. `condition`
 * selects the tables. It can use c (pg_class), `name` (with the schema), `parent` (of a partition), and the
 * relations in `locked`. xmax is 0 in a catalog row that nobody has tried to change. */
#define PG_CHANGED_QUERY(condition)                                                                          \
    " WITH locked AS (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid())"                           \
    " SELECT concat(array_to_string((array_agg(name ORDER BY name COLLATE \"C\"))[1:3], ', '),"              \
    " ' and ' || nullif(greatest(count(*) - 3, 0), 0) || ' more')"                                           \
    " FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace"                                         \
    " LEFT JOIN (SELECT inhrelid, inhparent AS parent FROM pg_inherits) i ON relispartition AND inhrelid = " \
    "c.oid,"                                                                                                 \
    " LATERAL (SELECT quote_ident(nspname) || '.' || quote_ident(relname) AS name) f"                        \
    " WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname <> 'pg_catalog' AND CASE"            \
    " WHEN (" condition ") IS NOT TRUE THEN false"                                                           \
    " WHEN NOT (c.xmax = 0 AND n.xmax = 0) AND (c.oid::regclass::text <> name"                               \
    " OR relfilenode <> pg_relation_filenode(c.oid)"                                                         \
    " OR parent IS DISTINCT FROM (SELECT relid::oid FROM pg_partition_ancestors(c.oid) OFFSET 1 LIMIT 1))"   \
    " THEN true"                                                                                             \
    " ELSE EXISTS (SELECT FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND CASE"                \
    " WHEN a.xmax = 0 OR attisdropped THEN false ELSE attname::text IS DISTINCT FROM"                        \
    " (pg_identify_object_as_address(c.tableoid, c.oid, attnum)).object_names[3] END) END"

/* Must precede the query. */
#define PG_CHANGED_SETUP \
    "SAVEPOINT assent_changed; SET LOCAL search_path = pg_catalog, pg_temp; SET LOCAL jit = off"

#define PG_CHANGED_SQL(condition) \
    PG_CHANGED_SETUP ";" PG_CHANGED_QUERY(condition) "; ROLLBACK TO assent_changed; RELEASE assent_changed"

enum { PG_CHANGED_RESULT = 3 /* index of the statement that returns the row */ };

#define PG_CHANGED_ANYWHERE_SQL PG_CHANGED_SQL("true")

/* A transaction keeps its lock on each table that it has read. That may be another table of the same name. */
#define PG_WAS_READ                                                                                         \
    "c.oid IN (TABLE locked) OR parent IN (TABLE locked) OR name IN (SELECT relation::regclass::text FROM " \
    "locked)"

#define PG_CHANGED_TEXT \
    "changed after the snapshot was taken (rewritten, truncated, dropped, renamed or repartitioned)"

#endif
