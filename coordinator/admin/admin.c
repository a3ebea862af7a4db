/* admin: receives questions, and finds and runs their command. See admin.h. */
#include "coordinator/admin/admin.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/admin/commands.h"
#include "coordinator/admin/restore_point.h"
#include "coordinator/leader/operator/transient.h"

enum { ADMIN_REQUEST_LIMIT = 64 /* questions in progress at once */ };

enum { READING = ROLE_OPERATOR | ROLE_OBSERVER, ACTING = ROLE_OPERATOR };
enum { CHANGING = WAIT_LOG | WAIT_OUTCOME };

const struct admin_command admin_commands[] = {
    {"status", admin_status, BY_ANY_NODE, READING, "see the status", NULL, 0},
    {"transactions", admin_transactions, BY_LEADER, READING, "list transactions", NULL, WAIT_AGENTS},
    {"show", admin_show, BY_LEADER, READING, "see a transaction", NULL, WAIT_AGENTS | WAIT_SCANS},
    {"history", admin_history, BY_ANY_NODE, READING, "read the history", NULL, WAIT_LEADER | WAIT_REDIRECT},
    {"missing", admin_missing, BY_LEADER, READING, "list missing transactions", NULL, WAIT_AGENTS},
    {"deadlocks", admin_deadlocks, BY_LEADER, READING, "list deadlocks", NULL, 0},
    {"look", admin_scan, BY_LEADER, READING, "request a scan for prepared branches", NULL, WAIT_AGENTS},
    {"resources", admin_resources, BY_LEADER, READING, "list resources", NULL, WAIT_AGENTS},
    {"add_resource", admin_add_resource, BY_LEADER, ACTING, "add a resource", "name", WAIT_LOG},
    {"alter_resource", admin_alter_resource, BY_LEADER, ACTING, "alter a resource", "name", WAIT_LOG},
    {"remove_resource", admin_remove_resource, BY_LEADER, ACTING, "remove a resource", "name", WAIT_LOG},
    {"accept_resource", admin_accept_resource, BY_LEADER, ACTING, "accept a resource's server", "name",
     WAIT_LOG},
    {"drain_resource", admin_drain_resource, BY_LEADER, ACTING, "drain a resource", "name",
     CHANGING | WAIT_NODES},
    {"resume_resource", admin_resume_resource, BY_LEADER, ACTING, "resume a resource", "name",
     CHANGING | WAIT_NODES},
    {"abandon_resource", admin_abandon_resource, BY_LEADER, ACTING, "abandon a resource's branches", "name",
     CHANGING | WAIT_NODES},
    {"test_resource", admin_test_resource, BY_LEADER, ACTING, "test a resource", "name", 0},
    {"sessions", admin_sessions, BY_LEADER, READING, "list sessions", NULL, 0},
    {"resolve", admin_resolve, BY_LEADER, ACTING, "resolve a transaction", "id", CHANGING | WAIT_SCANS},
    {"forget", admin_forget, BY_LEADER, ACTING, "forget a heuristic outcome", "id", CHANGING},
    {"locks", admin_locks, BY_LEADER, READING, "list locks", NULL, 0},
    {"unlock", admin_unlock, BY_LEADER, ACTING, "break a lock", "name", CHANGING},
    {"doctor", admin_doctor, BY_ANY_NODE, READING, "run doctor", NULL, WAIT_LEADER | WAIT_AGENTS},
    {"doctor_page", admin_doctor_page, BY_LEADER, READING, "run doctor", NULL, WAIT_AGENTS},
    {"backup", admin_backup, BY_LEADER, ACTING, "make a backup", NULL, 0},
    {"salvage", admin_salvage, BY_ANY_NODE, ACTING, "salvage a node's log", NULL, 0},
    {"confirm_restore", admin_confirm_restore, BY_LEADER, ACTING, "confirm a restore", NULL,
     WAIT_LOG | WAIT_NODES},
    {"confirm_restart", admin_confirm_restart, BY_LEADER, ACTING, "confirm a restart", NULL, 0},
    {"point_create", admin_point_create, BY_LEADER, ACTING, "create a restore point", "name", WAIT_LOG},
    {"point_ledger", admin_point_ledger, BY_LEADER, ACTING, "fetch a restore point's ledger", NULL, 0},
    {"snapshot_open", admin_snapshot_open, BY_LEADER, ACTING, "take a snapshot", NULL, WAIT_LOG},
    {"snapshot_keep", admin_snapshot_keep, BY_LEADER, ACTING, "keep a snapshot open", "target", 0},
    {"snapshot_close", admin_snapshot_close, BY_LEADER, ACTING, "close a snapshot", "target", 0},
    {"nodes", admin_nodes, BY_ANY_NODE, READING, "list nodes", NULL, 0},
    {"node_init", admin_node_init, BY_ANY_NODE, ACTING, "create a group", NULL, 0},
    {"node_add", admin_node_add, BY_LEADER, ACTING, "add a node", "node", CHANGING | WAIT_NODES},
    {"node_remove", admin_node_remove, BY_LEADER, ACTING, "remove a node", "node", CHANGING | WAIT_NODES},
    {"node_transfer", admin_node_transfer, BY_LEADER, ACTING, "transfer leadership", "node",
     CHANGING | WAIT_NODES},
    {"keys", admin_keys, BY_LEADER, READING, "list keys", NULL, 0},
    {"key_add", admin_key_add, BY_LEADER, ACTING, "add a key", "name", CHANGING | WAIT_NODES},
    {"key_grant", admin_key_grant, BY_LEADER, ACTING, "grant statements", "name", CHANGING | WAIT_NODES},
    {"key_withdraw", admin_key_withdraw, BY_LEADER, ACTING, "withdraw a grant", "name", CHANGING | WAIT_NODES},
    {"key_untold", admin_key_untold, BY_LEADER, READING, "ask who has received a key", NULL, 0},
    {"key_revoke", admin_key_revoke, BY_LEADER, ACTING, "revoke a key", "key", CHANGING | WAIT_NODES},
};
const size_t admin_command_count = sizeof admin_commands / sizeof *admin_commands;

int admin_new(struct admin **out, const struct admin_options *options, struct tx_error *e)
{
    struct admin *a = calloc(1, sizeof *a);

    if (a == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    a->with = *options;
    buf_init(&a->backup.file);
    *out = a;
    return TX_OK;
}

void admin_free(struct admin *a)
{
    if (a == NULL)
        return;
    while (a->requests != NULL)
        admin_request_free(a->requests);
    buf_release(&a->backup.file);
    point_free_all(&a->points);
    for (size_t i = 0; i < ADMIN_POINT_BACKUPS; i++)
        buf_release(&a->point_backups[i].file);
    free(a);
}

/* Questions */

static int run_unknown(struct admin_request *rq, struct tx_error *e)
{
    (void)rq;
    return err_set(e, TX_EINVAL, "the request has no verb that this coordinator knows");
}

/* Never returns NULL: for an unknown name it returns a command that answers with an error. */
static const struct admin_command *admin_command_find(const cJSON *question)
{
    static const struct admin_command unknown = {.name = "unknown",
                                                 .run = run_unknown,
                                                 .answerer = BY_ANY_NODE,
                                                 .roles = READING,
                                                 .act = "ask anything"};
    const char *name = json_string(question, "verb");

    for (size_t i = 0; name != NULL && i < admin_command_count; i++) {
        if (strcmp(admin_commands[i].name, name) == 0)
            return &admin_commands[i];
    }
    return &unknown;
}

/* Refuses a question that only the leader can answer. Names the leader, or explains why there is none. */
static void reply_not_leader(struct admin *a, const struct reply_to *to)
{
    const char *leader = leader_address(a->with.leader);
    const char *remedy, *outside = admin_outside(a->with.replog, &remedy);
    struct replog_status log;
    char why[TEXT_LIMIT + 1], text[sizeof why + 64];

    if (outside != NULL) {
        snprintf(text, sizeof text, "%s: %s", outside, remedy);
        admin_reply_error(a, to, TX_EREFUSED, text, NULL);
        return;
    }
    if (*leader != '\0') {
        admin_reply_error(a, to, TX_ENOTLEADER, "this coordinator does not lead its group", leader);
        return;
    }
    replog_get_status(a->with.replog, &log);
    group_describe(a->with.group, why, sizeof why);
    snprintf(text, sizeof text, "node %" PRIu64 " has no leader: %s", log.node_id, why);
    admin_reply_error(a, to, TX_ENOTLEADER, text, NULL);
}

/* Passing states */

static bool is_electing(const struct admin_request *rq)
{
    const struct group *g = rq->with->group;
    uint64_t leader = leader_node_id(rq->with->leader);
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    return !rq->was_leader && !log.removed && (leader == 0 || leader == log.node_id) &&
           group_voters_alive(g) > group_voters(g) / 2;
}

static bool has_unheard_node(const struct admin_request *rq)
{
    size_t n;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);

    for (size_t i = 0; i < n; i++) {
        if (nodes[i].id != leader_node_id(rq->with->leader) && !nodes[i].greeted)
            return true;
    }
    return false;
}

/* Whether only an agent's report can make the question's transaction known. */
static bool needs_report(const struct admin_request *rq)
{
    enum ledger_status status;
    struct txid id;

    if (admin_request_id(rq, &id, NULL) != TX_OK)
        return false;
    status = ledger_branch_status(leader_ledger(rq->with->leader), &id);
    return status == STATUS_OPEN || status == STATUS_LOST;
}

/* Whether the command, which has returned `rc`, ran during one of the states that it waits for. */
static bool ran_too_early(const struct admin_request *rq, int rc)
{
    unsigned waits = rq->command->waits;

    if ((waits & WAIT_LEADER) != 0 && is_electing(rq))
        return true;
    if (!transient_is_new(rq->with->leader, rq->now))
        return false;
    if (rc == TX_OK)
        return (waits & WAIT_AGENTS) != 0 && transient_awaits_agent(rq->with->leader, rq->now, rq->wall, NULL);
    if (rc == TX_ENOTFOUND)
        return (waits & WAIT_SCANS) != 0 && needs_report(rq);
    return rc == TX_EREFUSED && (waits & WAIT_NODES) != 0 && has_unheard_node(rq);
}

/* Running a command */

static int run_command(struct admin_request *rq)
{
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    if (log.is_transferring && (rq->command->waits & WAIT_LOG) != 0)
        return err_set(&rq->error, TX_EBUSY, "the leadership is being transferred");
    if (admin_request_is_act(rq) && audit_is_stalled(rq->with->audit) && !admin_continues_backup(rq))
        return err_set(&rq->error, TX_EBUSY,
                       "node %" PRIu64
                       " cannot write its audit log; check the reader of its log, or the disk of audit_log",
                       log.node_id);
    return rq->command->run(rq, &rq->error);
}

static void run_request(struct admin_request *rq)
{
    int rc;

    rq->was_leader = leader_is_active(rq->with->leader);
    rc = run_command(rq);
    if (rc != TX_OK)
        rq->error.code = rc;
    rq->is_early = rq->is_early || ran_too_early(rq, rc);
    /* If the change is still in progress, audit its start. A second audit line will report how it ends. */
    rq->is_begun = admin_request_is_act(rq) && !rq->quiet && rq->refs > 1;
    if (rq->is_begun)
        admin_audit_write(rq, AUDIT_BEGUN);
    rq->question = NULL;
    admin_request_unref(rq);
}

static bool needs_leader(const struct admin_request *rq)
{
    return rq->command->answerer == BY_LEADER ||
           ((rq->command->waits & WAIT_REDIRECT) != 0 && *leader_address(rq->with->leader) != '\0');
}

/* Refuses at once if the sender lacks the role, or if the leader must answer. */
static void begin_request(struct admin_request *rq, const struct sender *sender)
{
    struct admin *a = rq->admin;
    int rc = authorize_command(sender, rq->command->act, rq->command->roles, &rq->error);

    if (rc != TX_OK) {
        admin_audit_write(rq, AUDIT_DENIED);
        admin_reply_error(a, &rq->from, rc, rq->error.msg, NULL);
        admin_request_free(rq);
    } else if (!leader_is_active(a->with.leader) && needs_leader(rq)) {
        reply_not_leader(a, &rq->from);
        admin_request_free(rq);
    } else {
        run_request(rq);
    }
}

static void note_asker(struct admin_asker *asker, const struct sender *sender)
{
    asker->known = sender->key != NULL;
    asker->is_operator = !asker->known || (sender->roles & ROLE_OPERATOR) != 0;
    if (!asker->known)
        return;
    memcpy(asker->key, sender->key, KEY_SIZE);
    snprintf(asker->name, sizeof asker->name, "%s", sender->name);
}

/* Notes for the audit what the command acts on: a name, or a node's number. */
static void note_subject(struct admin_request *rq)
{
    const cJSON *subject =
        rq->command->subject != NULL ? json_member(rq->question, rq->command->subject) : NULL;
    const char *name = cJSON_GetStringValue(subject);
    char number[32];

    rq->audit_pairs = cJSON_CreateObject();
    snprintf(number, sizeof number, "%" PRIu64, json_number(subject, 0));
    if (name != NULL)
        admin_audit_add(rq, "what", name);
    else if (json_is_number(subject))
        admin_audit_add(rq, "what", number);
}

void admin_handle(struct admin *a, uint64_t now, uint64_t wall, const struct sender *sender,
                  const struct reply_to *from, const struct wire_admin *m)
{
    cJSON *question = NULL;
    struct admin_request *rq;

    if (a->n_requests >= ADMIN_REQUEST_LIMIT) {
        admin_reply_error(a, from, TX_EBUSY, "too many txadmin requests are in progress", NULL);
        return;
    }
    rq = admin_request_new(a, from);
    if (rq == NULL) {
        admin_reply_error(a, from, TX_ENOMEM, "out of memory", NULL);
        return;
    }
    question = json_parse(m->json);
    rq->question = question;
    rq->command = admin_command_find(question);
    rq->now = now;
    rq->wall = wall;
    note_asker(&rq->asker, sender);
    note_subject(rq);
    begin_request(rq, sender);
    cJSON_Delete(question);
}
