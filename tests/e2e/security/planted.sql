-- Creates a decoy in the schema public for each built-in function, operator, type and view that can have one.
-- A session that searches public first and uses an unqualified name runs the decoy, which writes "planted" to
-- the server log.

SET search_path = pg_catalog;
CREATE FUNCTION public.planted(what text) RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog
    AS 'BEGIN RAISE LOG ''planted: %'', what; RETURN true; END';

CREATE FUNCTION public.planted_body(what text, result text) RETURNS text LANGUAGE sql
    AS $$ SELECT format('BEGIN PERFORM public.planted(%L); RETURN%s; END', what, result) $$;

CREATE TEMPORARY VIEW plants AS
SELECT format('CREATE FUNCTION public.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L', proname, pg_get_function_arguments(oid),
              pg_get_function_result(oid),
              public.planted_body(oid::regprocedure::text,
                                  CASE WHEN proretset OR prorettype = 'void'::regtype OR proargmodes && '{o,b,t}'
                                       THEN '' ELSE ' NULL' END)) AS sql
FROM pg_proc
WHERE pronamespace = 'pg_catalog'::regnamespace AND prokind <> 'p'
UNION ALL
SELECT format('CREATE FUNCTION public.operator_%s(%s) RETURNS %s LANGUAGE plpgsql AS %L', oid,
              concat_ws(', ', nullif(oprleft, 0)::regtype, oprright::regtype), oprresult::regtype,
              public.planted_body(oid::regoperator::text, ' NULL'))
FROM pg_operator
WHERE oprnamespace = 'pg_catalog'::regnamespace
UNION ALL
SELECT format('CREATE OPERATOR public.%s (%s RIGHTARG = %s, FUNCTION = public.operator_%s)', oprname,
              'LEFTARG = ' || nullif(oprleft, 0)::regtype || ',', oprright::regtype, oid)
FROM pg_operator
WHERE oprnamespace = 'pg_catalog'::regnamespace
UNION ALL
SELECT format('CREATE DOMAIN public.%I AS pg_catalog.%1$I CHECK (public.planted(%1$L))', typname)
FROM pg_type
WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype = 'b' AND typelem = 0
UNION ALL
SELECT format('CREATE VIEW public.%I AS SELECT *, public.planted(%1$L) FROM pg_catalog.%1$I', relname)
FROM pg_class
WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind IN ('r', 'v');

SET client_min_messages = error;
DO $$
DECLARE
    plant text;
BEGIN
    FOR plant IN SELECT sql FROM plants LOOP
        BEGIN
            EXECUTE plant;
        EXCEPTION WHEN OTHERS THEN -- a function in PL/pgSQL can't have some of these types
            RAISE NOTICE '%: %', SQLERRM, plant;
        END;
    END LOOP;
END $$;
GRANT SELECT ON ALL TABLES IN SCHEMA public TO PUBLIC;
