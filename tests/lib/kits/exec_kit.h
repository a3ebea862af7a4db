/* exec_kit: shell scripts around txadmin exec, which run in the world's directory. */
#ifndef ASSENT_TESTS_EXEC_KIT_H
#define ASSENT_TESTS_EXEC_KIT_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/kits/banks_kit.h"

static inline const char *describe_bank(int i, char out[WORLD_PATH_SIZE])
{
    return kit.bank[i] != NULL ? world_server_conninfo(kit.bank[i], "app", out) : "";
}

/* Asserts that the script prints the parts in this order. There, `x` runs txadmin exec and prints its exit
 * status, $ops is the operator's key, and $A and $B are libpq's settings for the banks. */
static inline void assert_shell(const char *script, const char *const *parts)
{
    static const char prelude[] = "build=${1%/*}; PATH=$build:$PATH; ops=$2; A=$4; B=$5; exec 2>&1;"
                                  "x() { txadmin exec \"$@\"; echo \"exit $?\" >&2; }; eval \"$3\"";
    char program[WORLD_PATH_SIZE], key[WORLD_PATH_SIZE], a[WORLD_PATH_SIZE], b[WORLD_PATH_SIZE];
    struct world_output o = world_run(kit.world, WORLD_ARGS("/bin/bash", "-c", prelude, "bash",
                                                            world_program(kit.world, "txadmin", program),
                                                            world_identity(kit.world, "operator", key), script,
                                                            describe_bank(0, a), describe_bank(1, b)));
    const char *left = o.text;

    while (*parts != NULL && (left = strstr(left, *parts)) != NULL)
        left += strlen(*parts++);
    if (*parts != NULL || strstr(o.text, "Sanitizer") != NULL) {
        fputs(o.text, stderr);
        fail_msg("expected \"%s\"", *parts != NULL ? *parts : "no sanitizer's report");
    }
    world_output_release(&o);
}

struct shell_case {
    const char *name, *script, *parts[24];
};

/* Starts txadmin exec with these arguments, in the shell's syntax. `env` may be NULL. */
static inline struct world_process *start_exec(const char *arguments, const char *env)
{
    static unsigned n_started;
    char program[WORLD_PATH_SIZE], name[32];
    struct world_process *p;

    snprintf(name, sizeof name, "exec_%u", ++n_started);
    p = world_process_new(kit.world, name,
                          WORLD_ARGS("/bin/bash", "-c", "eval exec '\"$0\"' exec \"$1\"",
                                     world_program(kit.world, "txadmin", program), arguments));
    world_process_start(p, env);
    return p;
}

/* Waits until no branch is open or prepared in a PostgreSQL server. */
static inline void await_no_branch(struct world_server *s)
{
    UNTIL (world_sql_number(s, "SELECT count(*) FROM pg_locks WHERE locktype = 'transactionid'") == 0,
           2 * KIT_SETTLE_MS)
        world_sleep_ms(100);
}

#endif
