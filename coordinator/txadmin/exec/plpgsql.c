/* plpgsql: runs scripts and checks in DO blocks.
 *
 * A block takes no parameters. So the user's text travels as a parameter into a setting, which the block reads.
 * It is never quoted, and cannot become a part of the block. */
#include "coordinator/txadmin/exec/plpgsql.h"

#include <stdio.h>
#include <string.h>

#include "libtx/shared/db/postgresql_script.h"

#define STORE_ARGUMENT "SELECT pg_catalog.set_config('assent.argument', $1, true) IS NULL"
#define ARGUMENT "pg_catalog.current_setting('assent.argument')"

/* The server parses the whole script before it runs any of it, and refuses transaction commands there. */
static const char script_block[] =
    "DO $$DECLARE"
    " script pg_catalog.text := " ARGUMENT ";"
    " old_role pg_catalog.text := pg_catalog.current_setting('role');"
    " strings pg_catalog.text := pg_catalog.current_setting('standard_conforming_strings');"
    "BEGIN"
    " EXECUTE pg_catalog.concat('" PG_SCRIPT_HEAD "', script, '" PG_SCRIPT_TAIL "');"
    " IF strings OPERATOR(pg_catalog.<>) pg_catalog.current_setting('standard_conforming_strings')"
    "   AND pg_catalog.strpos(script, pg_catalog.chr(92)) OPERATOR(pg_catalog.>) 0 THEN"
    "  RAISE 'the script changes standard_conforming_strings too late for its own backslashes;"
    " set it with -c in front of the -f';"
    " END IF;"
    " PERFORM pg_catalog.set_config('role', old_role, true);"
    " SET LOCAL client_encoding = UTF8;"
    "END$$";

/* A visible catalog row whose transaction is still in progress was written by this branch, perhaps under a
 * savepoint. The xmin of a frozen row can seem to be in the future, which pg_xact_status() refuses.
 *
 * pg_shdepend leaves out the objects of the first superuser (oid 10), so the main catalogs stand in for it. */
static const char check_block[] =
    "DO $$DECLARE own pg_catalog.int8; agent pg_catalog.oid; o record;"
    "BEGIN"
    " SET CONSTRAINTS ALL IMMEDIATE;"
    " RESET ROLE;"
    " SET LOCAL search_path = pg_catalog, pg_temp;"
    " own := pg_current_xact_id_if_assigned()::text;"
    " IF own IS NULL THEN RETURN; END IF;"
    " IF pg_my_temp_schema() <> 0 AND EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid()"
    "   AND classid = 'pg_namespace'::regclass AND objid = pg_my_temp_schema()) THEN"
    "  RAISE 'PostgreSQL cannot prepare a transaction that has used a temporary table;"
    " create an ordinary table, and drop it at the end';"
    " END IF;"
    " SELECT oid INTO agent FROM pg_roles WHERE rolname = session_user AND rolname <> " ARGUMENT ";"
    " FOR o IN SELECT * FROM ("
    "   SELECT classid, objid, xmin FROM pg_shdepend WHERE deptype = 'o' AND refobjid = agent"
    "   UNION ALL SELECT tableoid, oid, xmin FROM pg_class WHERE agent = 10 AND relowner = 10"
    "   UNION ALL SELECT tableoid, oid, xmin FROM pg_proc WHERE agent = 10 AND proowner = 10"
    "   UNION ALL SELECT tableoid, oid, xmin FROM pg_type WHERE agent = 10 AND typowner = 10"
    "   UNION ALL SELECT tableoid, oid, xmin FROM pg_namespace WHERE agent = 10 AND nspowner = 10"
    "  ) owned WHERE age(xmin) <= 0 ORDER BY objid LOOP BEGIN"
    "  IF pg_xact_status((own + ((o.xmin::text::int8 - own) & 4294967295))::text::xid8) = 'in progress' THEN"
    "   RAISE '% would belong to the agent''s role %', pg_describe_object(o.classid, o.objid, 0), session_user"
    "    USING ERRCODE = '" PLPGSQL_WRONG_OWNER "';"
    "  END IF;"
    " EXCEPTION WHEN invalid_parameter_value THEN NULL; END; END LOOP;"
    "END$$";

static int run_block(struct runner *r, const struct plan_targets *on, const char *block, const char *argument,
                     struct tx_error *e)
{
    int rc = runner_exec_on(r, on, STORE_ARGUMENT, argument, e);

    return rc == TX_OK ? runner_exec_on(r, on, block, NULL, e) : rc;
}

static struct plan_targets find_databases(struct exec_plan *p)
{
    struct plan_targets found = {0};

    for (struct plan_resource *r = p->resources; r < p->resources + p->n_resources; r++) {
        if (r->kind->runs_plpgsql && (r->gets_text || p->role != NULL))
            found.items[found.n++] = r;
    }
    return found;
}

/* Uses SET and no query, so that the user's first step can still choose the isolation level. */
int plpgsql_begin(struct runner *r, struct exec_plan *p, struct tx_error *e)
{
    const struct plan_targets on = find_databases(p);
    char sql[2 * NAME_LIMIT + 32] = "SET LOCAL ROLE \"", *end = sql + strlen(sql);

    if (p->role == NULL)
        return TX_OK;
    for (const char *c = p->role; *c != '\0'; c++) {
        if (*c == '"')
            *end++ = '"';
        *end++ = *c;
    }
    *end = '"';
    return runner_exec_on(r, &on, sql, NULL, e);
}

int plpgsql_run_script(struct runner *r, const struct plan_step *s, struct tx_error *e)
{
    return run_block(r, &s->on, script_block, s->script, e);
}

int plpgsql_check(struct runner *r, struct exec_plan *p, struct tx_error *e)
{
    const struct plan_targets on = find_databases(p);

    snprintf(r->activity, sizeof r->activity, "Final checks");
    return run_block(r, &on, check_block, p->role != NULL ? p->role : "", e);
}
