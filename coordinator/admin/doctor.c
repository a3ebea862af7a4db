/* doctor: the command doctor, which reports what is wrong and what to do about it. The coordinator checks
 * its own state; each resource's agent checks the resource and its settings.
 *
 * doctor: {paged} -> subjects: [{subject, findings: [{level: "ok" | "warning" | "error", check, text,
 * remedy}]}], errors, warnings, next. The first subject is the coordinator, the others are resources.
 *
 * If more resources follow, a paged answer has "next", the greatest name in the page. doctor_page: {after}
 * continues with the names after that one, in an answer of the same form. So resources may come and go between
 * two pages.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "coordinator/admin/commands.h"
#include "coordinator/leader/operator/drains.h"
#include "coordinator/leader/txn/suspects.h"
#include "coordinator/leader/view/agents.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/util/utf8.h"

enum {
    STALE_MS = 60000,      /* doctor reports unfinished transactions that are older than this */
    DISK_FREE_PERCENT = 5, /* doctor warns if less than this share of the disk is free */
    DISK_FREE_LOGS = 2,    /* doctor warns if the free space is below this multiple of the log's size */
    DOCTOR_PAGE = 100,     /* resources in a page; the leader lets only 256 questions wait for agents */
    DOCTOR_UNPAGED = 1000, /* most resources to examine for an old txadmin that fetches no pages */
    LIMIT_RECENT_MS = 600000,
};

/* Begins the remedy for a service that lacks commits, unless it reports that it uses libtx's journal. */
#define OWN_COMMIT_ADVICE                                                                                  \
    "if the service has its own commit callback and the store has the changes, redo nothing: make commit " \
    "remember its branches for a day, and accept the store. Otherwise, "

/* Findings */

/* `remedy` may be NULL. */
static void add_finding(cJSON *findings, const char *level, const char *check, const char *remedy,
                        const char *format, ...) __attribute__((format(printf, 5, 6)));

static void add_finding(cJSON *findings, const char *level, const char *check, const char *remedy,
                        const char *format, ...)
{
    cJSON *o = cJSON_CreateObject();
    char text[512];
    va_list args;

    va_start(args, format);
    utf8_vformat(text, sizeof text, format, args);
    va_end(args);
    cJSON_AddStringToObject(o, "level", level);
    cJSON_AddStringToObject(o, "check", check);
    cJSON_AddStringToObject(o, "text", text);
    admin_add_text(o, "remedy", remedy);
    cJSON_AddItemToArray(findings, o);
}

/* Adds a subject and returns its array of findings. `subject` may be NULL. */
static cJSON *add_subject(cJSON *subjects, const char *name, cJSON **subject)
{
    cJSON *o = cJSON_CreateObject();

    cJSON_AddStringToObject(o, "subject", name);
    cJSON_AddItemToArray(subjects, o);
    if (subject != NULL)
        *subject = o;
    return cJSON_AddArrayToObject(o, "findings");
}

/* The coordinator */

static void check_leader(struct admin_request *rq, cJSON *findings)
{
    const char *leader = leader_address(rq->with->leader);
    const char *remedy, *outside = admin_outside(rq->with->replog, &remedy);
    const char *earlier = group_earlier_warning(rq->with->group);

    if (outside != NULL)
        add_finding(findings, "error", "leader", earlier != NULL ? earlier : remedy, "%s", outside);
    else if (leader_is_active(rq->with->leader))
        add_finding(findings, "ok", "leader", NULL, "this node leads its group");
    else if (*leader != '\0')
        add_finding(findings, "ok", "leader", "ask the leader for its findings on resources",
                    "this node follows %s", leader);
    else
        add_finding(findings, "error", "leader", group_remedy(rq->with->group),
                    "this group has no leader: nothing can be decided");
}

static void check_group(struct admin_request *rq, cJSON *findings)
{
    const char *warning = admin_group_warning(rq->with->group);
    size_t voters = group_voters(rq->with->group), up = group_voters_alive(rq->with->group);

    if (warning != NULL)
        add_finding(findings, "warning", "group", "see txadmin node list", "%s", warning);
    else if (voters == 1)
        add_finding(
            findings, "ok", "group", NULL,
            "one node: commits wait while it is down; a group of three tolerates the failure of one node");
    else if (up < voters)
        add_finding(findings, "warning", "group", "see txadmin node list", "%zu of %zu nodes are up", up,
                    voters);
    else
        add_finding(findings, "ok", "group", NULL, "%zu nodes, all of them up", voters);
}

static void check_other_groups(struct admin_request *rq, cJSON *findings)
{
    struct leader_counters n;

    leader_count(rq->with->leader, &n);
    if (n.foreign_messages > 0)
        add_finding(findings, "error", "other group",
                    "was the data directory of this coordinator lost, or is its disk not mounted? Then stop "
                    "it, and bring the data back or restore a backup. Otherwise give those programs the "
                    "addresses of their own "
                    "coordinators, and restart them. This error stays until the node restarts",
                    "agents or applications have named transactions of another group (%016" PRIx64 ") since "
                    "this node started: %" PRIu64 " times; this group decides none of them",
                    n.foreign_group, n.foreign_messages);
}

static void check_ledger(struct admin_request *rq, cJSON *findings)
{
    size_t suspects = suspects_count(leader_ledger(rq->with->leader));
    struct ledger_counts n;

    ledger_count(leader_ledger(rq->with->leader), &n);
    if (n.resources == 0)
        add_finding(findings, "warning", "resources",
                    "start txagentd with a resource.NAME for each database; without an agent, "
                    "nobody finishes what an application leaves prepared",
                    "no resource is registered");
    else
        add_finding(findings, "ok", "resources", NULL, "%zu registered", n.resources);
    if (suspects > 0)
        add_finding(findings, "error", "heuristic",
                    "txadmin transactions lists them, and show ID says what to check; then txadmin forget ID, "
                    "or forget --all for those that ended as decided",
                    "transactions whose databases may disagree, because of an operator's decision or a branch "
                    "that may not have followed the decision: %zu",
                    suspects);
    else if (n.heuristic > 0)
        add_finding(findings, "ok", "heuristic", NULL,
                    "%zu on record, and the databases agree; txadmin forget --all drops the records",
                    n.heuristic);
    else
        add_finding(findings, "ok", "heuristic", NULL, "no heuristic outcome");
}

struct stale_count {
    uint64_t n, oldest_ms;
};

struct stale {
    struct stale_count decided, in_doubt;
    uint64_t left;          /* transactions that only an operator can decide, of any age */
    uint64_t n_returned;    /* committed transactions with a branch that was given up and has returned */
    uint64_t n_unconfirmed; /* transactions that wait for confirm-restore */
    uint64_t n_in_doubt;    /* transactions with a branch in doubt, of any age */
};

static bool count_stale(void *arg, const struct leader_transaction *t)
{
    struct stale *s = arg;
    struct stale_count *count = t->verdict != VERDICT_NONE ? &s->decided : &s->in_doubt;
    uint64_t age_ms = t->age_ms;
    bool is_in_doubt = false;

    for (size_t i = 0; i < t->n_branches; i++) {
        is_in_doubt = is_in_doubt || t->branches[i].is_in_doubt;
        age_ms = MAX(age_ms, t->branches[i].in_doubt_ms);
    }
    s->n_in_doubt += is_in_doubt;
    s->n_unconfirmed += t->awaits_confirmation;
    if (t->left_to_operator && t->lacking_resource == NULL) {
        s->n_returned += t->verdict == VERDICT_COMMIT;
        s->left += t->verdict != VERDICT_COMMIT;
        return true;
    }
    if (age_ms < STALE_MS || t->state == VIEW_TXN_OPEN || t->state == VIEW_TXN_FINISHED ||
        (t->state == VIEW_TXN_HEURISTIC && !is_in_doubt))
        return true;
    count->n++;
    count->oldest_ms = MAX(count->oldest_ms, age_ms);
    return true;
}

static void check_restore(struct admin_request *rq, uint64_t n_waiting, cJSON *findings)
{
    const char *remedy = "if the original group is gone for good, run txadmin confirm-restore. In a rehearsal, "
                         "first make sure that no agent reaches a database of the original";

    if (n_waiting > 0)
        add_finding(findings, "error", "restore", remedy,
                    "the group from before the restore may still be at work, so these transactions are not "
                    "rolled back: %" PRIu64,
                    n_waiting);
    else if (ledger_awaits_confirmation(leader_ledger(rq->with->leader)))
        add_finding(
            findings, "warning", "restore", remedy,
            "this group was restored from a backup, and nobody has confirmed that the original is gone");
}

#define RESOLVE_REMEDY "txadmin resolve --all inspects their databases and proposes a decision for each"

static void check_transactions(struct admin_request *rq, cJSON *findings)
{
    const char *remedy = "see txadmin transactions --older 1min, and txadmin show ID for what each "
                         "waits for";
    struct stale s = {0};

    leader_each_transaction(rq->with->leader, rq->now, rq->wall, NULL, count_stale, &s);
    check_restore(rq, s.n_unconfirmed, findings);
    if (s.left > 0)
        add_finding(
            findings, "error", "left by a restore",
            ledger_awaits_confirmation(leader_ledger(rq->with->leader))
                ? "if the original group is gone, " RESOLVE_REMEDY
                  ". In a rehearsal that reaches the original's databases, this would split its transactions"
                : RESOLVE_REMEDY,
            "transactions whose decision is not in the backup, and which wait for an operator: %" PRIu64,
            s.left);
    if (s.n_returned > 0)
        add_finding(findings, "error", "transactions",
                    "see txadmin transactions --in-doubt. Run txadmin resolve ID abort if the branch's change "
                    "was redone by hand, and otherwise txadmin resolve ID commit",
                    "transactions with a branch that was given up, but is still prepared: %" PRIu64,
                    s.n_returned);
    if (s.decided.n > 0)
        add_finding(findings, "error", "transactions", remedy,
                    "%" PRIu64 " decided transactions have been unfinished for over a minute (oldest %" PRIu64
                    " s)",
                    s.decided.n, s.decided.oldest_ms / 1000);
    if (s.in_doubt.n > 0)
        add_finding(findings, "error", "transactions", remedy,
                    "undecided for over a minute: %" PRIu64 ", the oldest for %" PRIu64 " s", s.in_doubt.n,
                    s.in_doubt.oldest_ms / 1000);
    if (s.left + s.n_returned + s.decided.n + s.in_doubt.n > 0 || !leader_is_active(rq->with->leader))
        return;
    if (s.n_in_doubt > 0)
        add_finding(findings, "ok", "transactions", NULL,
                    "%" PRIu64 " in doubt, for less than a minute: see txadmin transactions --in-doubt",
                    s.n_in_doubt);
    else
        add_finding(findings, "ok", "transactions", NULL, "none is known to be in doubt");
}

static void check_disk(struct admin_request *rq, cJSON *findings)
{
    struct replog_status log;
    struct statvfs fs;
    uint64_t available;
    bool low;

    replog_get_status(rq->with->replog, &log);
    if (statvfs(rq->with->data_dir, &fs) < 0) {
        add_finding(findings, "error", "disk", "make data_dir readable", "%s: %s", rq->with->data_dir,
                    strerror(errno));
        return;
    }
    available = (uint64_t)fs.f_bavail * fs.f_frsize;
    low = fs.f_bavail < fs.f_blocks / 100 * DISK_FREE_PERCENT || available < DISK_FREE_LOGS * log.log_bytes;
    add_finding(findings, low ? "warning" : "ok", "disk",
                low ? "free space in data_dir: a coordinator that cannot write stops" : NULL,
                "the log takes %" PRIu64 " MiB, %" PRIu64 " MiB are free", log.log_bytes >> 20,
                available >> 20);
}

struct silent {
    struct admin_request *request;
    uint64_t n;
};

static bool count_silent(void *arg, const struct session *s)
{
    struct silent *silent = arg;
    uint64_t silence;

    if (s->state != SESSION_OPEN)
        return true;
    silence = leader_session_silence(silent->request->with->leader, silent->request->now, s->id);
    silent->n += silence > s->session_timeout_ms * 3ULL / 4;
    return true;
}

static void check_sessions(struct admin_request *rq, cJSON *findings)
{
    struct silent s = {.request = rq};

    if (leader_is_active(rq->with->leader))
        ledger_each_session(leader_ledger(rq->with->leader), count_silent, &s);
    if (s.n > 0)
        add_finding(findings, "warning", "sessions",
                    "see txadmin sessions: their applications have died, hang or are cut off",
                    "about to expire: %" PRIu64, s.n);
    else
        add_finding(findings, "ok", "sessions", NULL, "none is about to expire");
}

/* Uses the level "ok", because an upgrade must add no warning, and an operator may prefer the longer wait. */
static void check_silence_timeout(const struct admin_request *rq, cJSON *findings)
{
    if (!rq->with->has_silence_timeout)
        add_finding(findings, "ok", "silence_timeout", NULL,
                    "off: a dead program's rows stay locked until its session expires. To free them sooner, "
                    "see \"Silent programs\" in operations/daemons.md in the manual");
}

static void check_limits(struct admin_request *rq, cJSON *findings)
{
    const char *limit = leader_limit_reached(rq->with->leader, rq->now, LIMIT_RECENT_MS);
    uint64_t refused_ms = rq->with->refused_ms != NULL ? rq->with->refused_ms() : 0;

    if (refused_ms != 0 && rq->now < refused_ms + LIMIT_RECENT_MS)
        add_finding(findings, "warning", "connections",
                    "raise max_connections, and the limit of open files (LimitNOFILE) with it",
                    "connections were refused in the last 10 minutes, because too many were open");
    if (limit != NULL)
        add_finding(findings, "warning", "limits",
                    "txadmin sessions shows who has many; txcoordd --help has the settings",
                    "requests were refused in the last 10 minutes: %s", limit);
}

/* Keys */

/* Whoever can write to the keys file can make themselves an operator: the next leader adds the operators of its
 * file to the ledger. */
static void check_keys_file(const char *path, cJSON *findings)
{
    struct keyring ring;
    struct tx_error e;

    if (keyring_load(&ring, path, &e) != TX_OK)
        add_finding(findings, "error", "keys file", "correct it: this node will not start again without it",
                    "%s", e.msg);
    else
        add_finding(findings, "ok", "keys file", NULL, "%s: %zu keys", path, ring.n);
    keyring_release(&ring);
}

struct key_counts {
    size_t active, operators, coordinators;
};

static bool count_active_key(void *arg, const struct ledger_key *k)
{
    struct key_counts *n = arg;

    if (k->revoked)
        return true;
    n->active++;
    n->operators += (k->roles & ROLE_OPERATOR) != 0;
    n->coordinators += (k->roles & ROLE_COORDINATOR) != 0;
    return true;
}

static void check_keys(struct admin_request *rq, cJSON *findings)
{
    struct key_counts n = {0};
    size_t voters = group_voters(rq->with->group);

    if (rq->with->keys == NULL) {
        add_finding(
            findings, "warning", "keys", "give every program a key (txadmin keygen) and leave insecure out",
            "insecure: anybody who can connect to this machine's sockets can read and change everything");
        return;
    }
    check_keys_file(rq->with->keys, findings);
    ledger_each_key(leader_ledger(rq->with->leader), count_active_key, &n);
    if (n.operators < 2)
        add_finding(findings, "warning", "keys",
                    "make another one, keep it elsewhere, and txadmin key add NAME operator KEY",
                    "operator keys: %zu. If the last one is lost, nobody can change anything any more",
                    n.operators);
    if (n.coordinators < voters)
        add_finding(
            findings, "warning", "keys", "run txadmin key add NAME coordinator KEY for each node",
            "coordinators have %zu keys, and the group has %zu nodes: programs trust only the nodes whose keys "
            "are there",
            n.coordinators, voters);
    if (n.operators >= 2 && n.coordinators >= voters)
        add_finding(findings, "ok", "keys", NULL, "%zu are active", n.active);
}

/* Reports each program whose key was refused within the last LOCKOUT_MS. */
static void check_lockouts(struct admin_request *rq, cJSON *findings)
{
    const struct lockouts *lockouts = audit_lockouts(rq->with->audit);
    const struct lockout *o;
    char key[KEY_TEXT_SIZE];

    for (size_t i = 0; (o = lockouts_get(lockouts, rq->now, i)) != NULL; i++) {
        key_format(o->key, key);
        add_finding(findings, "warning", "locked out",
                    "check the key with txadmin key list. To admit the program, run txadmin key add. If "
                    "its key was revoked, make a new one (txadmin keygen) and restart it",
                    "%s with the key %s was refused %llu s ago: %s", *o->name != '\0' ? o->name : "a program",
                    key, (unsigned long long)((rq->now - o->seen_ms) / 1000), o->why);
    }
    if (lockouts_get(lockouts, rq->now, LOCKOUT_LIMIT - 1) != NULL)
        add_finding(findings, "warning", "locked out", "look for others in the audit log",
                    "only the last %d refused programs are listed", LOCKOUT_LIMIT);
}

/* The resources */

struct doctor_walk {
    struct admin_request *request;
    cJSON *subjects;
    struct tx_error *error;
    int rc;
    const char *after; /* the page starts after the resource of this name */
    const char *last;  /* the name of the page's last resource; NULL: no limit */
    uint64_t n;        /* resources in the page so far */
};

/* The resource names that follow `after`, sorted. The extra slot shows whether another page follows. */
struct doctor_names {
    const char *after;
    size_t n;
    char names[DOCTOR_PAGE + 1][NAME_LIMIT + 1];
};

static void check_agent(const struct leader_resource *r, cJSON *findings)
{
    char start[192 + NAME_LIMIT], declare[128 + NAME_LIMIT], test[256 + 2 * NAME_LIMIT];
    char fix[160 + 2 * NAME_LIMIT];
    const char *way_out = r->in_doubt + r->unfinished > 0 ? "abandon" : "remove";

    snprintf(start, sizeof start, "start %s; if the resource is gone for good: txadmin resource %s %s",
             leader_server_of(r->kind), way_out, r->name);
    snprintf(
        declare, sizeof declare,
        "txadmin resource add %s KIND SETTINGS; or take it out of the agent's setting serve, and restart that",
        r->name);
    snprintf(test, sizeof test,
             "txadmin resource test %s says what to do, such as correcting a setting, the password file "
             "(password_file or passfile) or TLS certificates. The agent keeps retrying. If the resource is "
             "gone for good: txadmin resource %s %s",
             r->name, way_out, r->name);
    snprintf(fix, sizeof fix,
             "txadmin resource test %s says what to do. The agent keeps retrying. If the resource is gone for "
             "good: txadmin resource %s %s",
             r->name, way_out, r->name);
    if (r->denied != NULL)
        add_finding(findings, r->up ? "warning" : "error", "key",
                    "add it to the agent's key (txadmin key add NAME agent KEY RESOURCE, with NAME and "
                    "KEY as txadmin key list has them); or take it out of the agent's settings",
                    "%s", r->denied);
    if (r->denied != NULL && r->agent == NULL)
        return;
    if (!r->listed)
        add_finding(findings, "error", "registry", declare,
                    "agent %s should serve it, but nobody has declared it", r->agent);
    else if (r->agent == NULL)
        add_finding(findings, "error", "agent", start,
                    "no agent has reported it since this node became the leader");
    else if (!r->alive)
        add_finding(findings, "error", "agent", start, "its agent %s has been silent for %" PRIu64 " s",
                    r->agent, r->heard_ms / 1000);
    else if (r->is_silent)
        add_finding(findings, "error", "agent", "if that lasts, restart it",
                    "its agent %s has been silent for %" PRIu64 " s", r->agent, r->heard_ms / 1000);
    else if (!r->up && kind_get(r->kind)->can_be_unfit)
        add_finding(findings, "error", "agent", fix, "its agent %s cannot use it: %s", r->agent,
                    r->error != NULL ? r->error : "no reason given");
    else if (!r->up)
        add_finding(findings, "error", "agent", test, "its agent %s cannot reach it: %s", r->agent,
                    r->error != NULL ? r->error : "no reason given");
    else
        add_finding(findings, "ok", "agent", NULL, "served by %s", r->agent);
}

static void check_waiting_branches(const struct leader_resource *r, cJSON *findings)
{
    char remedy[160 + 2 * NAME_LIMIT];

    if (r->up || r->in_doubt == 0)
        return;
    snprintf(remedy, sizeof remedy,
             "bring it back; txadmin transactions --resource %s lists them. If it is lost for good: txadmin "
             "resource abandon %s",
             r->name, r->name);
    add_finding(findings, "error", "in doubt", remedy, "branches that wait for this resource: %" PRIu32,
                r->in_doubt);
}

/* Reports a drain as an error, because commits fail until somebody remembers to end it. */
static void check_drain(const struct admin_request *rq, const struct leader_resource *r, cJSON *findings)
{
    char remedy[64 + NAME_LIMIT], awaited[VIEW_OBSTACLE_SIZE];
    const char *others = drains_get_others(rq->with->leader, r->name);

    if (r->drain == DRAIN_NONE)
        return;
    snprintf(remedy, sizeof remedy, "when your work on it is done: txadmin resource resume %s", r->name);
    if (drains_explain(rq->with->leader, r->name, awaited))
        add_finding(findings, "error", "drain", remedy, "it refuses new branches, and its drain %s", awaited);
    else
        add_finding(findings, "error", "drain", remedy,
                    "an operator has drained it, so it refuses new branches, and no agent examines it");
    if (others != NULL && *others != '\0')
        add_finding(findings, "warning", "foreign transactions",
                    "they can stop an upgrade. Let their programs finish them, and repeat the drain",
                    "other prepared transactions on its server at the time of the drain: %s", others);
}

/* Warns of the first agent in this state and only counts the others, so that a page stays small. */
static void check_agents_in(enum agent_state state, const char *resource, const struct agent_view *agents,
                            size_t n, cJSON *findings)
{
    const struct agent_view *first = NULL;
    size_t count = 0;
    char more[64] = "", test[96 + NAME_LIMIT];

    for (size_t i = 0; i < n; i++) {
        if (agents[i].state == state && !agents[i].has_wrong_server && count++ == 0)
            first = &agents[i];
    }
    if (first == NULL)
        return;
    if (count > 1)
        snprintf(more, sizeof more, " (and %zu more; see txadmin resources)", count - 1);
    snprintf(test, sizeof test, "another agent reaches it. txadmin resource test %s says what to do", resource);
    if (state == AGENT_DOWN)
        add_finding(findings, "warning", "agents", test, "agent %s%s cannot reach it: %s", first->name, more,
                    first->error != NULL ? first->error : "no reason given");
    else
        add_finding(findings, "warning", "agents",
                    "start it, or check its connection to the leader. If it is "
                    "gone for good, this warning ends when a new agent joins, or after an hour",
                    "agent %s%s has been silent for %" PRIu64 " s", first->name, more, first->heard_ms / 1000);
}

/* Reports lost redundancy. If no agent is healthy, check_agent() reports the outage. */
static void check_balance(const struct admin_request *rq, const char *resource, cJSON *findings)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, resource, agents);
    enum agent_state best = AGENT_GONE;

    for (size_t i = 0; i < n; i++) {
        if (agents[i].state < best)
            best = agents[i].state;
    }
    if (best >= AGENT_SILENT)
        return;
    check_agents_in(AGENT_DOWN, resource, agents, n, findings);
    check_agents_in(AGENT_SILENT, resource, agents, n, findings);
    if (best == AGENT_SPARE)
        add_finding(findings, "error", "weight",
                    "start another agent, or give one a weight of 1 or more and restart it",
                    "all its healthy agents have weight 0, so new remote branches are refused");
}

static void check_wrong_servers(const struct admin_request *rq, const struct leader_resource *r,
                                cJSON *findings)
{
    struct agent_view agents[VIEW_AGENT_LIMIT];
    size_t n = view_agents(rq->with->leader, rq->now, r->name, agents), at = 0;
    char names[3 * NAME_LIMIT];

    for (size_t i = 0; i < n && at < sizeof names; i++) {
        if (agents[i].has_wrong_server)
            at += (size_t)snprintf(names + at, sizeof names - at, "%s%s", at > 0 ? ", " : "", agents[i].name);
    }
    if (at > 0 && kind_get(r->kind)->is_embedded)
        add_finding(findings, "ok", "standby", NULL,
                    "%s gets no work. It takes over only if no other process runs, and a check then shows that "
                    "its store has all commits",
                    names);
    else if (at > 0)
        add_finding(findings, "error", "server", STANDING_OTHER_REMEDY,
                    "agent %s reaches another server or database than the one in use, and gets no work", names);
}

static void report_other_database(const struct leader_resource *r, cJSON *findings)
{
    char remedy[512];

    snprintf(
        remedy, sizeof remedy,
        "after pg_upgrade, a rename or a move of all its data, nothing is missing: run txadmin resource accept "
        "%s. "
        "After a failover or a restore, first run txadmin resolve --all, and redo what is still missing. "
        "If the wrong database answers, "
        "correct the resource's settings",
        r->name);
    add_finding(findings, "error", "server", remedy,
                "its server may lack commits: %s. Assent cannot tell whether it has all the data", r->lacks);
}

static void check_lineage(const struct leader_resource *r, cJSON *findings)
{
    char remedy[512];

    if (r->lacks == NULL)
        return;
    if (r->is_loss_unproven) {
        report_other_database(r, findings);
        return;
    }
    snprintf(remedy, sizeof remedy,
             "%sif the wrong server answers, switch to the one that has these commits. To keep this one, run "
             "txadmin resolve --all until nothing is left, redo the changes that are still missing, then run "
             "txadmin resource accept %s",
             kind_get(r->kind)->is_embedded ? OWN_COMMIT_ADVICE : "", r->name);
    add_finding(findings, "error", "server", remedy,
                "its server lacks commits: %s. The other databases have their parts of those transactions. "
                "Prepared branches that may belong to them are not rolled back",
                r->lacks);
}

/* Reports the progress of a recovery after an outage. */
static void check_recovery(const struct leader_resource *r, cJSON *findings)
{
    struct admin_recovery v = {0};

    admin_sum_recovery(&v, r);
    if (v.remaining == 0)
        return;
    if (v.left_ms == UNKNOWN_TIME_LEFT)
        add_finding(findings, "ok", "recovery", NULL,
                    "%" PRIu64 " of %" PRIu64 " branches in doubt are resolved, with no recent progress: "
                    "txadmin transactions and show ID explain what each waits for",
                    v.resolved, v.found);
    else
        add_finding(findings, "ok", "recovery", NULL,
                    "%" PRIu64 " of %" PRIu64 " branches in doubt are resolved, %" PRIu64
                    " per second; the remaining ones take about %" PRIu64 " s",
                    v.resolved, v.found, v.rate, v.left_ms / 1000 + 1);
}

/* Adds the findings on one resource, and asks one of its agents to check it. */
static bool examine_resource(void *arg, const struct leader_resource *r)
{
    struct doctor_walk *w = arg;
    struct admin_inspection q = {.question = {.kind = QUESTION_DIAGNOSE, .resource = r->name},
                                 .name = "answer"};
    cJSON *findings;

    if (strcmp(r->name, w->after) <= 0 || (w->last != NULL && strcmp(r->name, w->last) > 0))
        return true;
    if (++w->n > DOCTOR_UNPAGED)
        return true;
    findings = add_subject(w->subjects, r->name, &q.into);
    check_drain(w->request, r, findings);
    if (r->drain == DRAIN_DONE)
        return true;
    check_agent(r, findings);
    if (r->up && w->n <= DOCTOR_PAGE) /* an unpaged answer has no room for more */
        check_balance(w->request, r->name, findings);
    if (w->n <= DOCTOR_PAGE) {
        check_wrong_servers(w->request, r, findings);
        check_waiting_branches(r, findings);
    }
    check_lineage(r, findings);
    check_recovery(r, findings);
    /* Ask a service even if it is not up, because only it knows why the check of its store fails. */
    if (!r->alive || (!r->up && !kind_get(r->kind)->is_embedded))
        return true;
    w->rc = admin_inspect(w->request, &q, w->error);
    return w->rc == TX_OK;
}

static bool collect_page_name(void *arg, const struct leader_resource *r)
{
    struct doctor_names *p = arg;
    size_t at = p->n;

    if (strcmp(r->name, p->after) <= 0)
        return true;
    while (at > 0 && strcmp(r->name, p->names[at - 1]) < 0)
        at--;
    if (at > DOCTOR_PAGE)
        return true;
    p->n += p->n <= DOCTOR_PAGE;
    memmove(p->names + at + 1, p->names + at, (p->n - 1 - at) * sizeof *p->names);
    snprintf(p->names[at], sizeof *p->names, "%s", r->name);
    return true;
}

static void examine_page(struct doctor_walk *w)
{
    struct doctor_names page = {.after = w->after};

    leader_each_resource(w->request->with->leader, w->request->now, collect_page_name, &page);
    if (page.n > DOCTOR_PAGE) {
        w->last = page.names[DOCTOR_PAGE - 1];
        cJSON_AddStringToObject(w->request->answer, "next", w->last);
    }
    leader_each_resource(w->request->with->leader, w->request->now, examine_resource, w);
    w->last = NULL;
}

static void examine_unpaged(struct doctor_walk *w, cJSON *findings)
{
    leader_each_resource(w->request->with->leader, w->request->now, examine_resource, w);
    if (w->n > DOCTOR_UNPAGED)
        add_finding(findings, "warning", "resources", "upgrade txadmin", "only %d of %" PRIu64 " were examined",
                    DOCTOR_UNPAGED, w->n);
}

static void check_names(struct admin_request *rq, cJSON *findings)
{
    const char *name = leader_clashing_name(rq->with->leader, rq->now);

    if (name != NULL)
        add_finding(findings, "error", "agents",
                    "give each a name of its own (txagentd --name NAME, name in struct "
                    "tx_participant_options) and restart them",
                    "two agents use the name %s; the one that was started first gets no work, unless the other "
                    "is a service whose store lacks commits",
                    name);
}

/* The answer */

static void drop_own_commit_advice(cJSON *findings)
{
    const size_t n = strlen(OWN_COMMIT_ADVICE);
    cJSON *f;

    cJSON_ArrayForEach(f, findings)
    {
        char *remedy = cJSON_GetStringValue(json_member(f, "remedy"));

        if (remedy != NULL && strncmp(remedy, OWN_COMMIT_ADVICE, n) == 0)
            memmove(remedy, remedy + n, strlen(remedy + n) + 1);
    }
}

/* Appends the agent's findings about a resource to those of the coordinator. */
static void take_answer(cJSON *subject)
{
    cJSON *findings = json_member(subject, "findings");
    cJSON *answer = cJSON_DetachItemFromObjectCaseSensitive(subject, "answer");
    cJSON *silent = cJSON_DetachItemFromObjectCaseSensitive(subject, "unanswered");
    cJSON *theirs = json_member(answer, "findings"), *f;

    if (json_is_true(answer, ANSWER_JOURNAL))
        drop_own_commit_advice(findings);
    while (cJSON_IsArray(theirs) && (f = cJSON_DetachItemFromArray(theirs, 0)) != NULL)
        cJSON_AddItemToArray(findings, f);
    if (cJSON_GetStringValue(silent) != NULL)
        add_finding(findings, "error", "agent", "look at the agent's log", "not examined: %s",
                    cJSON_GetStringValue(silent));
    cJSON_Delete(answer);
    cJSON_Delete(silent);
}

static void count_levels(const cJSON *subject, uint64_t *errors, uint64_t *warnings)
{
    const cJSON *f;

    cJSON_ArrayForEach(f, json_member(subject, "findings"))
    {
        const char *level = json_text(f, "level");

        *errors += strcmp(level, "error") == 0;
        *warnings += strcmp(level, "warning") == 0;
    }
}

static void sum_up_findings(struct admin_request *rq)
{
    cJSON *subject;
    uint64_t errors = 0, warnings = 0;

    cJSON_ArrayForEach(subject, json_member(rq->answer, "subjects"))
    {
        take_answer(subject);
        count_levels(subject, &errors, &warnings);
    }
    json_add_number(rq->answer, "errors", errors);
    json_add_number(rq->answer, "warnings", warnings);
}

int admin_doctor(struct admin_request *rq, struct tx_error *e)
{
    struct doctor_walk walk = {.request = rq, .error = e, .after = ""};
    cJSON *findings;

    rq->before_answer = sum_up_findings;
    walk.subjects = cJSON_AddArrayToObject(rq->answer, "subjects");
    findings = add_subject(walk.subjects, "coordinator", NULL);
    check_leader(rq, findings);
    check_group(rq, findings);
    check_other_groups(rq, findings);
    check_ledger(rq, findings);
    check_transactions(rq, findings);
    check_sessions(rq, findings);
    check_silence_timeout(rq, findings);
    check_limits(rq, findings);
    check_disk(rq, findings);
    check_keys(rq, findings);
    check_lockouts(rq, findings);
    /* Agents report only to the leader. */
    if (leader_is_active(rq->with->leader)) {
        check_names(rq, findings);
        if (json_is_true(rq->question, "paged"))
            examine_page(&walk);
        else
            examine_unpaged(&walk, findings);
    } else if (*leader_address(rq->with->leader) != '\0') {
        cJSON_AddStringToObject(rq->answer, "follows", leader_address(rq->with->leader));
    }
    return walk.rc;
}

int admin_doctor_page(struct admin_request *rq, struct tx_error *e)
{
    struct doctor_walk walk = {.request = rq, .error = e, .after = json_text(rq->question, "after")};

    rq->before_answer = sum_up_findings;
    walk.subjects = cJSON_AddArrayToObject(rq->answer, "subjects");
    examine_page(&walk);
    return walk.rc;
}
