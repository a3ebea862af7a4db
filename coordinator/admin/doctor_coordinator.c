/* doctor_coordinator: checks the group, the ledger, the sessions, the disk and the keys. */
#include "coordinator/admin/doctor_coordinator.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "coordinator/admin/finding.h"
#include "coordinator/admin/old_copies.h"
#include "coordinator/leader/txn/suspects.h"

enum {
    STALE_MS = 60000,       /* doctor reports unfinished transactions that are older than this */
    DISK_FREE_PERCENT = 5,  /* doctor warns if less than this share of the disk is free */
    DISK_FREE_LOGS = 2,     /* doctor warns if the free space is below this multiple of the log's size */
    KEYS_USED_PERCENT = 80, /* doctor adds a note once this share of KEY_LIMIT is used */
    LIMIT_RECENT_MS = 600000,
};

/* A node applies its log only when a leader confirms it. So after a restart, its ledger is empty or old. */
static bool is_ledger_behind(const struct admin_request *rq)
{
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    return log.leader_id == 0 && (log.applied_index < log.last_index || log.last_index == 0);
}

static void check_leader(struct admin_request *rq, cJSON *findings)
{
    const char *leader = leader_address(rq->with->leader);
    const char *remedy, *outside = admin_outside(rq->with->replog, &remedy);
    const char *earlier = group_earlier_warning(rq->with->group);
    char nodes[REPLOG_VOTERS * (ADDRESS_LIMIT + 64)];

    group_describe(rq->with->group, nodes, sizeof nodes);
    if (outside != NULL)
        finding_add(findings, "error", "leader", earlier != NULL ? earlier : remedy, "%s", outside);
    else if (leader_is_active(rq->with->leader))
        finding_add(findings, "ok", "leader", NULL, "this node leads its group");
    else if (*leader != '\0')
        finding_add(findings, "ok", "leader", "ask the leader for its findings on resources",
                    "this node follows %s", leader);
    else
        finding_add(findings, "error", "leader", group_remedy(rq->with->group),
                    "this group has no leader: nothing can be decided; %s", nodes);
}

static void check_group(struct admin_request *rq, cJSON *findings)
{
    const char *warning = admin_group_warning(rq->with->group);
    size_t voters = group_voters(rq->with->group), up = group_voters_alive(rq->with->group);
    struct admin_stall stall;

    if (admin_find_stall(rq->with->group, &stall)) {
        finding_add(findings, stall.stops_commits ? "error" : "warning", "group", ADMIN_STALL_REMEDY, "%s",
                    stall.text);
        if (up == voters)
            return;
    }
    if (warning != NULL)
        finding_add(findings, "warning", "group", "see txadmin node list", "%s", warning);
    else if (voters == 1)
        finding_add(
            findings, "ok", "group", NULL,
            "one node: commits wait while it is down; a group of three tolerates the failure of one node");
    else if (up < voters)
        finding_add(findings, "warning", "group", "see txadmin node list", "%zu of %zu nodes are up", up,
                    voters);
    else if (voters > 0)
        finding_add(findings, "ok", "group", NULL, "%zu nodes, all of them up", voters);
}

static void check_old_copies(const struct admin_request *rq, cJSON *findings)
{
    struct admin_old_copies copies;

    if (admin_find_old_copies(rq, &copies))
        finding_add(findings, copies.stops_commits ? "error" : "warning", "old copy", copies.remedy, "%s",
                    copies.text);
}

static void check_other_groups(struct admin_request *rq, cJSON *findings)
{
    struct leader_counters n;

    leader_count(rq->with->leader, &n);
    if (n.foreign_messages > 0)
        finding_add(findings, "error", "other group",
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
        finding_add(findings, "warning", "resources",
                    "start txagentd with a resource.NAME for each database; without an agent, "
                    "nobody finishes what an application leaves prepared",
                    "no resource is registered");
    else
        finding_add(findings, "ok", "resources", NULL, "%zu registered", n.resources);
    if (suspects > 0)
        finding_add(findings, "error", "heuristic",
                    "txadmin transactions lists them, and show ID says what to check; then txadmin forget ID, "
                    "or forget --all for those that ended as decided",
                    "transactions whose databases may disagree, because of an operator's decision or a branch "
                    "that may not have followed the decision: %zu",
                    suspects);
    else if (n.heuristic > 0)
        finding_add(findings, "ok", "heuristic", NULL,
                    "%zu on record, and the databases agree; txadmin forget --all drops the records",
                    n.heuristic);
    else
        finding_add(findings, "ok", "heuristic", NULL, "no heuristic outcome");
}

struct stale_count {
    uint64_t n, oldest_ms;
};

struct stale {
    struct stale_count decided, in_doubt;
    uint64_t left;          /* transactions that only an operator can decide, of any age */
    uint64_t n_returned;    /* committed transactions with a branch that was given up and has returned */
    uint64_t n_foreign;     /* transactions of sessions that this log never issued */
    uint64_t n_unwitnessed; /* transactions whose rollback waits, for the reason `doubt` */
    const char *doubt;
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
    if (t->doubt != NULL) {
        s->n_unwitnessed++;
        s->doubt = t->doubt;
    }
    if (t->left_to_operator && t->lacking_resource == NULL) {
        s->n_returned += t->verdict == VERDICT_COMMIT;
        s->n_foreign += t->is_foreign;
        s->left += t->verdict != VERDICT_COMMIT && !t->is_foreign;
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
    const struct ledger *l = leader_ledger(rq->with->leader);
    const char *remedy = "if the original group is gone for good, run txadmin confirm-restore. In a rehearsal, "
                         "first make sure that no agent reaches a database of the original";

    if (n_waiting > 0)
        finding_add(findings, "error", "restore", remedy,
                    "the group from before the restore may still be at work, so these transactions are not "
                    "rolled back: %" PRIu64,
                    n_waiting);
    else if (ledger_awaits_confirmation(l) && !ledger_is_old_image(l))
        finding_add(
            findings, "warning", "restore", remedy,
            "this group was restored from a backup, and nobody has confirmed that the original is gone");
}

#define RESOLVE_REMEDY "txadmin resolve --all inspects their databases and proposes a decision for each"

static void check_transactions(struct admin_request *rq, cJSON *findings)
{
    const char *remedy = "see txadmin transactions --older 1min, and txadmin show ID for what each "
                         "waits for";
    struct stale s = {0};

    leader_each_transaction(rq->with->leader, rq->now, rq->wall,
                            &(struct leader_filter){.skips_finished = true}, count_stale, &s);
    check_restore(rq, s.n_unconfirmed, findings);
    if (s.n_unwitnessed > 0)
        finding_add(findings, "error", "restart", s.doubt,
                    "transactions from before the restart that are not rolled back yet: %" PRIu64,
                    s.n_unwitnessed);
    if (s.left > 0)
        finding_add(
            findings, "error", "left by a restore",
            ledger_awaits_confirmation(leader_ledger(rq->with->leader))
                ? "if the original group is gone, " RESOLVE_REMEDY
                  ". In a rehearsal that reaches the original's databases, this would split its transactions"
                : RESOLVE_REMEDY,
            "transactions whose decision is not in the backup, and which wait for an operator: %" PRIu64,
            s.left);
    if (s.n_foreign > 0)
        finding_add(
            findings, "error", "unknown sessions",
            "see txadmin transactions --in-doubt. If the coordinators were started from an image, see "
            "\"Start from an image of a machine\" in operations/recover.md in the manual. Otherwise find "
            "out who prepared them, and run txadmin resolve",
            "prepared transactions of sessions that this log never issued: %" PRIu64, s.n_foreign);
    if (s.n_returned > 0)
        finding_add(findings, "error", "transactions",
                    "see txadmin transactions --in-doubt. Run txadmin resolve ID abort if the branch's change "
                    "was redone by hand, and otherwise txadmin resolve ID commit",
                    "transactions with a branch that was given up, but is still prepared: %" PRIu64,
                    s.n_returned);
    if (s.decided.n > 0)
        finding_add(findings, "error", "transactions", remedy,
                    "%" PRIu64 " decided transactions have been unfinished for over a minute (oldest %" PRIu64
                    " s)",
                    s.decided.n, s.decided.oldest_ms / 1000);
    if (s.in_doubt.n > 0)
        finding_add(findings, "error", "transactions", remedy,
                    "undecided for over a minute: %" PRIu64 ", the oldest for %" PRIu64 " s", s.in_doubt.n,
                    s.in_doubt.oldest_ms / 1000);
    if (s.left + s.n_foreign + s.n_returned + s.decided.n + s.in_doubt.n > 0 ||
        !leader_is_active(rq->with->leader))
        return;
    if (s.n_in_doubt > 0)
        finding_add(findings, "ok", "transactions", NULL,
                    "%" PRIu64 " in doubt, for less than a minute: see txadmin transactions --in-doubt",
                    s.n_in_doubt);
    else
        finding_add(findings, "ok", "transactions", NULL, "none is known to be in doubt");
}

static void check_disk(struct admin_request *rq, cJSON *findings)
{
    struct replog_status log;
    struct statvfs fs;
    uint64_t available;
    bool low;

    replog_get_status(rq->with->replog, &log);
    if (statvfs(rq->with->data_dir, &fs) < 0) {
        finding_add(findings, "error", "disk", "make data_dir readable", "%s: %s", rq->with->data_dir,
                    strerror(errno));
        return;
    }
    available = (uint64_t)fs.f_bavail * fs.f_frsize;
    low = fs.f_bavail < fs.f_blocks / 100 * DISK_FREE_PERCENT || available < DISK_FREE_LOGS * log.log_bytes;
    finding_add(findings, low ? "warning" : "ok", "disk",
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

    silence = leader_session_silence(silent->request->with->leader, silent->request->now, s->id);
    silent->n += silence > s->session_timeout_ms * 3ULL / 4;
    return true;
}

static void check_sessions(struct admin_request *rq, cJSON *findings)
{
    struct silent s = {.request = rq};

    if (leader_is_active(rq->with->leader))
        ledger_each_open_session(leader_ledger(rq->with->leader), count_silent, &s);
    if (s.n > 0)
        finding_add(findings, "warning", "sessions",
                    "see txadmin sessions: their applications have died, hang or are cut off",
                    "about to expire: %" PRIu64, s.n);
    else
        finding_add(findings, "ok", "sessions", NULL, "none is about to expire");
}

/* Uses the level "ok", because an operator may prefer the longer wait. */
static void check_silence_timeout(const struct admin_request *rq, cJSON *findings)
{
    if (!rq->with->has_silence_timeout)
        finding_add(findings, "ok", "silence_timeout", NULL,
                    "off: a dead program's rows stay locked until its session expires. To free them sooner, "
                    "see \"Silent programs\" in reference/configuration.md in the manual");
}

static void check_limits(struct admin_request *rq, cJSON *findings)
{
    const char *limit = leader_limit_reached(rq->with->leader, rq->now, LIMIT_RECENT_MS);
    uint64_t refused_ms = rq->with->refused_ms != NULL ? rq->with->refused_ms() : 0;

    if (refused_ms != 0 && rq->now < refused_ms + LIMIT_RECENT_MS)
        finding_add(findings, "warning", "connections",
                    "raise max_connections, and the limit of open files (LimitNOFILE) with it",
                    "connections were refused in the last 10 minutes, because too many were open");
    if (limit != NULL)
        finding_add(findings, "warning", "limits",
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
        finding_add(findings, "error", "keys file", "correct it: this node will not start again without it",
                    "%s", e.msg);
    else
        finding_add(findings, "ok", "keys file", NULL, "%s: %zu keys", path, ring.n);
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
        finding_add(
            findings, "warning", "keys", "give every program a key (txadmin keygen) and leave insecure out",
            "insecure: anybody who can connect to this machine's sockets can read and change everything");
        return;
    }
    check_keys_file(rq->with->keys, findings);
    if (is_ledger_behind(rq))
        return;
    ledger_each_key(leader_ledger(rq->with->leader), count_active_key, &n);
    if (n.operators < 2)
        finding_add(findings, "warning", "keys",
                    "make another one, keep it elsewhere, and txadmin key add NAME operator KEY",
                    "operator keys: %zu. If the last one is lost, nobody can change anything any more",
                    n.operators);
    if (n.coordinators < voters)
        finding_add(
            findings, "warning", "keys", "run txadmin key add NAME coordinator KEY for each node",
            "coordinators have %zu keys, and the group has %zu nodes: programs trust only the nodes whose keys "
            "are there",
            n.coordinators, voters);
    if (n.operators >= 2 && n.coordinators >= voters)
        finding_add(findings, "ok", "keys", NULL, "%zu are active", n.active);
}

static void check_key_supply(const struct admin_request *rq, cJSON *findings)
{
    struct ledger_counts n;

    ledger_count(leader_ledger(rq->with->leader), &n);
    if (n.keys < KEY_LIMIT * KEYS_USED_PERCENT / 100)
        return;
    finding_add(findings, "ok", "key limit",
                "let the instances of a program share a key, and keep it across deployments. Beyond the limit, "
                "you need a new group",
                "%zu of %d keys are used, and revoking a key frees none", n.keys, KEY_LIMIT);
    finding_make_note(findings);
}

static void check_handover(const struct admin_request *rq, cJSON *findings)
{
    if (group_allows_handover(rq->with->group) || group_voters(rq->with->group) < 2)
        return;
    finding_add(findings, "ok", "handover", "if that happens, run txadmin node transfer",
                "off in this node, so it keeps the lead even if programs cannot reach it");
    finding_make_note(findings);
}

static void check_audit_log(struct admin_request *rq, cJSON *findings)
{
    if (audit_is_stalled(rq->with->audit))
        finding_add(findings, "warning", "audit log", "check the reader of its log, or the disk of audit_log",
                    "this node cannot write its audit log, so it refuses operators' actions, such as backups");
}

/* Reports each program whose key was refused within the last LOCKOUT_MS. */
static void check_lockouts(struct admin_request *rq, cJSON *findings)
{
    const struct lockouts *lockouts = audit_lockouts(rq->with->audit);
    const struct lockout *o;
    char key[KEY_TEXT_SIZE];

    for (size_t i = 0; (o = lockouts_get(lockouts, rq->now, i)) != NULL; i++) {
        /* Skip a key that was unknown then, and has arrived since. A joining node at first lacks most keys. */
        if (*o->name == '\0' && authorize_name(leader_ledger(rq->with->leader), o->key) != NULL)
            continue;
        key_format(o->key, key);
        finding_add(findings, "warning", "locked out",
                    "check the key with txadmin key list. To admit the program, run txadmin key add. If "
                    "its key was revoked, make a new one (txadmin keygen) and restart it",
                    "%s with the key %s was refused %llu s ago: %s", *o->name != '\0' ? o->name : "a program",
                    key, (unsigned long long)((rq->now - o->seen_ms) / 1000), o->why);
    }
    if (lockouts_get(lockouts, rq->now, LOCKOUT_LIMIT - 1) != NULL)
        finding_add(findings, "warning", "locked out", "look for others in the audit log",
                    "only the last %d refused programs are listed", LOCKOUT_LIMIT);
}

void doctor_check_coordinator(struct admin_request *rq, cJSON *findings)
{
    check_leader(rq, findings);
    check_group(rq, findings);
    check_old_copies(rq, findings);
    check_other_groups(rq, findings);
    if (is_ledger_behind(rq)) {
        finding_add(
            findings, "ok", "resources", NULL,
            "resources, keys and transactions are in the log, and can be checked once there is a leader");
    } else {
        check_ledger(rq, findings);
        check_transactions(rq, findings);
    }
    check_sessions(rq, findings);
    check_silence_timeout(rq, findings);
    check_limits(rq, findings);
    check_disk(rq, findings);
    check_audit_log(rq, findings);
    check_keys(rq, findings);
    check_key_supply(rq, findings);
    check_handover(rq, findings);
    check_lockouts(rq, findings);
}
