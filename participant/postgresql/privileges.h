/* privileges: SQL that protects and checks the privileges of the agent's role, and the messages about missing
 * ones. */
#ifndef ASSENT_PARTICIPANT_POSTGRESQL_PRIVILEGES_H
#define ASSENT_PARTICIPANT_POSTGRESQL_PRIVILEGES_H

/* SQL that makes the agent's own statements safe. Other roles may create functions and operators, for example
 * in the schema public. If one of them fits the arguments better than PostgreSQL's own, it would run with the
 * agent's rights. So in each statement of its own the agent either qualifies all names, those of operators too,
 * or starts with this macro, in the same string for rm_pg_send(). The setting lasts for that string, and adds a
 * first result to the reply. Applications' statements run without it, as they would without an agent. */
#define PG_OWN_NAMES "SET LOCAL search_path = pg_catalog, pg_temp; "
#define PG_EQUALS " OPERATOR(pg_catalog.=) "

/* SQL: the privilege that pg_has_role() must confirm before the agent can take on a role. From PostgreSQL 16
 * on, not every member may do that. */
#define PG_MAY_BECOME                                                                                      \
    "CASE WHEN pg_catalog.current_setting('server_version_num')::int OPERATOR(pg_catalog.>=) 160000 THEN " \
    "'SET' ELSE 'MEMBER' END"

/* SQL that needs PG_OWN_NAMES: whether the agent may SET ROLE to any role other than its own and pg_*. */
#define PG_MAY_BECOME_SOME                                                                  \
    "EXISTS (SELECT FROM pg_roles WHERE rolname !~ '^pg_' AND rolname <> current_user AND " \
    "pg_has_role(oid, " PG_MAY_BECOME "))"

/* SQL that needs PG_OWN_NAMES: whether the agent may read the history of timelines, with the function that
 * sql/setup-postgresql.sql creates. The owners of the function and of its schema must themselves be allowed to
 * read files. Otherwise somebody else may have made the function, and the agent never calls it, because it
 * would run with the agent's rights. */
#define PG_READS_HISTORY                                                                \
    "EXISTS (SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace"       \
    " WHERE n.nspname = 'assent' AND p.proname = 'timeline_history' AND p.pronargs = 0" \
    " AND has_function_privilege(n.nspowner, 'pg_read_file(text)', 'EXECUTE')"          \
    " AND has_function_privilege(p.proowner, 'pg_read_file(text)', 'EXECUTE')"          \
    " AND has_schema_privilege(n.oid, 'USAGE') AND has_function_privilege(p.oid, 'EXECUTE'))"
/* SQL that needs PG_OWN_NAMES: whether the setup script ran but could not create assent.timeline_history(), as
 * on a managed server. */
#define PG_HAS_NO_HISTORY                                                          \
    "EXISTS (SELECT FROM pg_namespace n WHERE n.nspname = 'assent' AND NOT EXISTS" \
    " (SELECT FROM pg_proc p WHERE p.pronamespace = n.oid AND p.proname = 'timeline_history'))"
#define PG_NO_HISTORY_TEXT \
    "cannot be read: after a failover, branches that were committed before it may be reported as hazards"
#define PG_MARKER_TEXT "cannot be read, so the agent keeps a marker to notice lost commits"

#define PG_HISTORY_REMEDY \
    "run sql/setup-postgresql.sql in database %.100s as a superuser, or as a managed server's administrator"

/* How to raise max_prepared_transactions to `slots`, which is a string literal. */
#define PG_SLOTS_REMEDY(slots)                                       \
    "ALTER SYSTEM SET max_prepared_transactions = " slots            \
    "; as a superuser, on standbys first. Then restart the server. " \
    "Instead of ALTER SYSTEM, use patronictl edit-config under Patroni, or the parameters of a managed server"

/* A format that takes the role to grant, and the role that lacks it. */
#define PG_GRANT_REMEDY "GRANT %.200s TO %.100s, as a superuser or as a role with ADMIN OPTION on it"

/* SQL: whether the role is a superuser, or may become one. The agent must never become a member of such a
 * role. */
#define PG_MAY_BE_SUPERUSER(role)                                     \
    "EXISTS (SELECT FROM pg_catalog.pg_roles s WHERE s.rolsuper AND " \
    "pg_catalog.pg_has_role(" role ", s.oid, 'MEMBER'))"
#define PG_SUPERUSERS_REMEDY                                                                               \
    "finish them as a superuser: txadmin show has the statement for each. Let applications work as roles " \
    "that are not superusers"

/* SQL that needs a WITH query `mine` as below: how many branches belong to roles that have been dropped; NULL
 * if none. PostgreSQL drops a role despite its prepared transactions. The text is a format for that number. */
#define PG_OWNERLESS "(SELECT nullif(count(*), 0) FROM mine WHERE owner IS NULL)"
#define PG_OWNERLESS_TEXT "prepared branches of dropped roles: %.20s. The agent cannot finish them"
#define PG_OWNERLESS_REMEDY                                                                              \
    "finish them as a superuser: txadmin show has the statement for each. To keep that from recurring, " \
    "ALTER ROLE <short-lived role> SET role = <the application's role>"

/* PG_FOREIGN_OWNERS is SQL for two columns with the owners whose branches the agent cannot finish: roles that
 * can be granted to it, and superusers. It needs PG_OWN_NAMES, and a WITH query `mine` with the group's rows of
 * pg_prepared_xacts. */
#define PG_FOREIGN_OWNER "NOT pg_has_role(owner, " PG_MAY_BECOME ") AND "
#define PG_FOREIGN_OWNERS                                                                                  \
    "(SELECT string_agg(DISTINCT quote_ident(owner), ', ') FROM mine"                                      \
    " WHERE " PG_FOREIGN_OWNER                                                                             \
    "NOT " PG_MAY_BE_SUPERUSER("owner") "),"                                                               \
                                        " (SELECT string_agg(DISTINCT quote_ident(owner), ', ') FROM mine" \
                                        " WHERE " PG_FOREIGN_OWNER PG_MAY_BE_SUPERUSER("owner") ")"

/* SQL that needs PG_OWN_NAMES: up to ten ordinary roles that are connected to this database, and whose branches
 * the agent could not finish; NULL if none. A role with the setting `role` owns no branches. */
#define PG_CONNECTED_FOREIGN_ROLES                                                                            \
    "(SELECT string_agg(quote_ident(owner), ', ') FROM (SELECT DISTINCT usename AS owner"                     \
    " FROM pg_stat_activity WHERE datname = current_database() AND backend_type IS DISTINCT FROM 'walsender'" \
    " AND usesysid NOT IN (SELECT oid FROM pg_roles, unnest(rolconfig) c WHERE starts_with(c, 'role='))"      \
    " AND NOT pg_has_role(usesysid, " PG_MAY_BECOME ") AND NOT " PG_SESSION_MAY_BE_SUPERUSER                  \
    " ORDER BY 1 LIMIT 10) r)"
#define PG_SESSION_MAY_BE_SUPERUSER PG_MAY_BE_SUPERUSER("usesysid")

#endif
