/* plan: the steps that the command line asks for, and their resources. */
#ifndef ASSENT_TXADMIN_EXEC_PLAN_H
#define ASSENT_TXADMIN_EXEC_PLAN_H

#include <cjson/cJSON.h>

#include "libtx/shared/db/kind.h"
#include "libtx/shared/protocol/protocol.h"
#include "libtx/shared/util/err.h"

struct plan_resource {
    char name[NAME_LIMIT + 1];
    const struct resource_kind *kind; /* NULL until the leader has reported it */
    bool gets_text;                   /* one of its steps is not a named statement */
    bool is_set_up;                   /* it may idle; see session_set_up() */
    bool is_login_checked;            /* see findings_check_login() */
    char *search_path;        /* that of the plan's role, as a list for SET; owned; NULL: no role, or unknown */
    unsigned line, last_line; /* the part of a script that was sent last; 0: none is running */
    cJSON *error;             /* what its server has refused, see findings.h; owned; may be NULL */
    struct tx_error failure;  /* why its statement has failed; TX_OK: none has */
};

struct plan_targets {
    struct plan_resource *items[BRANCH_LIMIT];
    size_t n;
};

/* A statement and its values. It owns `values`, but none of the texts. */
struct plan_statement {
    const char *text;
    struct txn_value *values;
    int n_values;
};

struct plan_step {
    struct plan_step *next;
    unsigned number; /* from 1 */
    struct plan_targets on;
    const char *file;                /* NULL: the step is a statement */
    char *script;                    /* the file's text, after plan_load() */
    struct plan_statement statement; /* as the user has typed it */
    struct plan_statement command;   /* split into words, if one of the resources takes commands */
    char *words;                     /* the storage of those words */
    txn_rows *rows[BRANCH_LIMIT];    /* for each of `on`, until results_flush(); NULL for a script */
    cJSON *findings[BRANCH_LIMIT];   /* likewise, see findings.h; also for a script, and after a failure */
    bool has_results;                /* the step has succeeded, and results_flush() has not shown it yet */
};

/* Starts zeroed, and borrows the command line. */
struct exec_plan {
    struct plan_resource resources[BRANCH_LIMIT];
    size_t n_resources;
    struct plan_step *first, *last;
    const struct plan_step *refused; /* the script that plan_load() has refused, or NULL */
    struct plan_step own;            /* has the findings of txadmin's own statements */
    struct plan_targets on;          /* from the latest --on */
    bool awaits_step;                /* no step has followed the latest --on */
    const char *role;                /* NULL: the agent's */
    bool is_dry_run;
};

/* The callbacks for the options; see CONF_EACH. */
int plan_take_on(void *plan, const char *rest, const char *list, struct tx_error *e);
int plan_take_command(void *plan, const char *rest, const char *text, struct tx_error *e);
int plan_take_file(void *plan, const char *rest, const char *path, struct tx_error *e);
int plan_take_value(void *plan, const char *rest, const char *value, struct tx_error *e);
int plan_take_role(void *plan, const char *rest, const char *role, struct tx_error *e);

/* Checks that the plan is complete, and reads and checks its files. TX_EINVAL. */
int plan_load(struct exec_plan *p, struct tx_error *e);
/* Call this when the kinds are known. TX_EINVAL: a step or the role does not suit its resources. */
int plan_fit_kinds(struct exec_plan *p, struct tx_error *e);
void plan_release(struct exec_plan *p);

#endif
