-- Finds the search_path that the role $1 would get if it logged in with the resource's settings. Returns it as a
-- list for SET, and whether it is only the agent's own setting, which hides the server's.
--
-- This query runs under the agent's own path, which it has to read, so it qualifies every name.
WITH stored AS (
    SELECT pg_catalog.regexp_replace(c, '^search_path=', '') AS path
    FROM pg_catalog.pg_db_role_setting s
    LEFT JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) s.setrole
    LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) s.setdatabase
    CROSS JOIN pg_catalog.unnest(s.setconfig) c
    WHERE pg_catalog.starts_with(c, 'search_path=')
        AND (r.oid IS NULL OR r.rolname OPERATOR(pg_catalog.=) $1::pg_catalog.name)
        AND (d.oid IS NULL OR d.datname OPERATOR(pg_catalog.=) pg_catalog.current_database())
    ORDER BY s.setrole DESC, s.setdatabase DESC
    LIMIT 1
), chosen AS (
    SELECT
        CASE WHEN source OPERATOR(pg_catalog.=) 'client' OR path IS NULL THEN reset_val ELSE path END AS path,
        path IS NULL AND source OPERATOR(pg_catalog.~~) '%user' AS is_assumed
    FROM pg_catalog.pg_settings
    LEFT JOIN stored ON true
    WHERE name OPERATOR(pg_catalog.=) 'search_path'
)
SELECT
    -- Quote each schema anew, because the role can store any list.
    coalesce((
        SELECT pg_catalog.string_agg(
            coalesce(m[1], pg_catalog.quote_ident(pg_catalog.lower(m[2] COLLATE pg_catalog."C"))), ', ' ORDER BY n)
        FROM pg_catalog.regexp_matches(path, $$("(?:[^"]|"")*")|([^,\s]+)$$, 'g') WITH ORDINALITY AS found (m, n)
        WHERE m[1] IS NULL OR m[1] OPERATOR(pg_catalog.<>) '""'
    ), $$''$$),
    is_assumed
FROM chosen
