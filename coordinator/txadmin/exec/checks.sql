-- Checks deferred constraints, temporary tables and the owners of new objects before the commit or a dry run's
-- rollback. The setting assent.role has the argument of --role, or ''.
DO $$
DECLARE
    own pg_catalog.int8;
    agent pg_catalog.oid;
    o record;
BEGIN
    SET CONSTRAINTS ALL IMMEDIATE;
    RESET ROLE;
    SET LOCAL search_path = pg_catalog, pg_temp;
    -- Undo a script's higher level, because only a warning shows that the synchronous standby was skipped.
    SET LOCAL client_min_messages = warning;
    own := pg_current_xact_id_if_assigned()::text;
    IF own IS NULL THEN
        RETURN;
    END IF;
    IF pg_my_temp_schema() <> 0 AND EXISTS (
        SELECT FROM pg_locks
        WHERE pid = pg_backend_pid() AND classid = 'pg_namespace'::regclass AND objid = pg_my_temp_schema()
    ) THEN
        RAISE 'PostgreSQL cannot prepare a transaction that has used a temporary table; '
            'create an ordinary table, and drop it at the end. REFRESH MATERIALIZED VIEW CONCURRENTLY uses one too, '
            'also in a trigger';
    END IF;
    SELECT oid INTO agent FROM pg_roles WHERE rolname = session_user AND rolname <> current_setting('assent.role');
    -- pg_shdepend leaves out the objects of the first superuser (oid 10), so the main catalogs stand in for it.
    FOR o IN
        SELECT * FROM (
            SELECT classid, objid, xmin FROM pg_shdepend WHERE deptype = 'o' AND refobjid = agent
            UNION ALL SELECT tableoid, oid, xmin FROM pg_class WHERE agent = 10 AND relowner = 10
            UNION ALL SELECT tableoid, oid, xmin FROM pg_proc WHERE agent = 10 AND proowner = 10
            UNION ALL SELECT tableoid, oid, xmin FROM pg_type WHERE agent = 10 AND typowner = 10
            UNION ALL SELECT tableoid, oid, xmin FROM pg_namespace WHERE agent = 10 AND nspowner = 10
        ) owned
        WHERE age(xmin) <= 0 AND classid <> 'pg_extension'::regclass
        ORDER BY objid
    LOOP
        -- Skip what an extension has brought: its members, their parts, and the schema that it insists on.
        CONTINUE WHEN EXISTS (
            WITH RECURSIVE whole (classid, objid) AS (
                SELECT o.classid, o.objid
                UNION
                SELECT d.refclassid, d.refobjid FROM pg_depend d JOIN whole USING (classid, objid)
                WHERE d.deptype IN ('a', 'e', 'i')
            )
            SELECT FROM whole WHERE classid = 'pg_extension'::regclass
            UNION ALL
            SELECT FROM pg_extension
            WHERE o.classid = 'pg_namespace'::regclass AND extnamespace = o.objid AND NOT extrelocatable
        );
        -- A visible catalog row whose transaction is still in progress was written by this branch, perhaps under
        -- a savepoint. The xmin of a frozen row can seem to be in the future, which pg_xact_status() refuses.
        BEGIN
            IF pg_xact_status((own + ((o.xmin::text::int8 - own) & 4294967295))::text::xid8) = 'in progress' THEN
                RAISE '% would belong to the agent''s role %', pg_describe_object(o.classid, o.objid, 0), session_user
                    USING ERRCODE = 'TX001';
            END IF;
        EXCEPTION WHEN invalid_parameter_value THEN
            NULL;
        END;
    END LOOP;
END
$$
