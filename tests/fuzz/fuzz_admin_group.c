/* fuzz_admin_group: a simulated log and group, whose membership changes end as the input says. */
#include "tests/fuzz/fuzz_admin_group.h"

#include <stdio.h>
#include <string.h>

#include "tests/fuzz/fuzz_ledger.h"

static const struct group_node nodes[] = {
    {.id = 1, .address = "tcp://h:1", .voter = true, .heard_ms = 1000, .greeted = true, .last_index = 7},
    {.id = 2, .address = "tcp://h:2", .voter = true, .heard_ms = 900},
    {.id = 3, .address = "tcp://h:3", .backup = {.is_on = true, .error = "full"}}};

static struct {
    bool begun, outside;
    replog_membership_cb done;
    void *arg;
} at;

void fuzz_group_begin(bool outside)
{
    memset(&at, 0, sizeof at);
    at.begun = true;
    at.outside = outside;
}

bool fuzz_group_change(uint8_t how)
{
    static const int codes[] = {TX_OK, TX_EREFUSED, TX_EBUSY, TX_ENOTLEADER, TX_ETIMEOUT, TX_EUNKNOWN};
    int rc = codes[how % 6];
    replog_membership_cb done = at.done;

    if (done == NULL)
        return false;
    at.done = NULL;
    done(at.arg, rc, rc == TX_OK ? NULL : "as it is");
    return true;
}

void fuzz_group_end(void)
{
    at.begun = false;
}

static void change(replog_membership_cb done, void *arg)
{
    if (at.done != NULL) {
        done(arg, TX_EBUSY, "another change is under way");
        return;
    }
    at.done = done;
    at.arg = arg;
}

#define WRAP(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

WRAP(void, replog_get_status, const struct replog *r, struct replog_status *out)
{
    if (!at.begun) {
        __real_replog_get_status(r, out);
        return;
    }
    *out =
        (struct replog_status){.role = REPLOG_LEADER, .term = 3, .leader_id = 1, .node_id = 1, .last_index = 9};
    out->removed = at.outside;
}

WRAP(uint64_t, replog_group, const struct replog *r)
{
    return !at.begun ? __real_replog_group(r) : at.outside ? 0 : FUZZ_GROUP;
}

WRAP(uint64_t, replog_log_id, const struct replog *r)
{
    return at.begun ? 1 : __real_replog_log_id(r);
}

WRAP(int, replog_bootstrap, struct replog *r, struct tx_error *e)
{
    if (!at.begun)
        return __real_replog_bootstrap(r, e);
    return at.outside ? TX_OK : err_set(e, TX_EREFUSED, "it has a group");
}

WRAP(void, replog_add, struct replog *r, const struct replog_newcomer *n, replog_membership_cb done, void *arg)
{
    if (!at.begun) {
        __real_replog_add(r, n, done, arg);
        return;
    }
    fuzz_check(n->id != 0 && *n->address != '\0' && strlen(n->address) <= ADDRESS_LIMIT);
    change(done, arg);
}

WRAP(void, replog_remove, struct replog *r, uint64_t id, replog_membership_cb done, void *arg)
{
    if (at.begun)
        change(done, arg);
    else
        __real_replog_remove(r, id, done, arg);
}

WRAP(void, replog_transfer, struct replog *r, uint64_t id, replog_membership_cb done, void *arg)
{
    if (at.begun)
        change(done, arg);
    else
        __real_replog_transfer(r, id, done, arg);
}

WRAP(bool, group_is_listening, const struct group *g)
{
    return at.begun || __real_group_is_listening(g);
}

WRAP(void, group_note_relief, struct group *g)
{
    if (!at.begun)
        __real_group_note_relief(g);
}

WRAP(bool, group_is_less_fit, const struct group *g, const struct group_node *n)
{
    return !at.begun && __real_group_is_less_fit(g, n);
}

WRAP(uint64_t, group_find_successor, const struct group *g)
{
    return at.begun ? 0 : __real_group_find_successor(g);
}

WRAP(bool, group_allows_handover, const struct group *g)
{
    return at.begun || __real_group_allows_handover(g);
}

WRAP(const char *, group_peer_address, const struct group *g)
{
    return at.begun ? "tcp://h:2" : __real_group_peer_address(g);
}

WRAP(const char *, group_earlier_warning, const struct group *g)
{
    return at.begun ? NULL : __real_group_earlier_warning(g);
}

WRAP(const char *, group_refusal, const struct group *g, uint64_t id)
{
    return at.begun ? "its key is not known" : __real_group_refusal(g, id);
}

WRAP(struct peer_traffic, group_traffic, const struct group *g)
{
    return at.begun ? (struct peer_traffic){1, 2, 300, 400} : __real_group_traffic(g);
}

WRAP(const struct group_node *, group_nodes, const struct group *g, size_t *n)
{
    if (!at.begun)
        return __real_group_nodes(g, n);
    *n = at.outside ? 0 : sizeof nodes / sizeof *nodes;
    return nodes;
}

WRAP(const struct group_node *, group_find, const struct group *g, uint64_t id)
{
    if (!at.begun)
        return __real_group_find(g, id);
    return !at.outside && id >= 1 && id <= sizeof nodes / sizeof *nodes ? &nodes[id - 1] : NULL;
}

WRAP(size_t, group_voters, const struct group *g)
{
    return !at.begun ? __real_group_voters(g) : at.outside ? 0 : 2;
}

WRAP(size_t, group_live_nodes, const struct group *g, struct leader_live_node out[PEER_NODES])
{
    if (!at.begun)
        return __real_group_live_nodes(g, out);
    out[0] = (struct leader_live_node){.node = 1, .key = {1}};
    return at.outside ? 0 : 1;
}

WRAP(bool, group_alive, const struct group *g, const struct group_node *n)
{
    return at.begun ? n->id != 2 : __real_group_alive(g, n);
}

WRAP(const struct group_backup *, group_get_backup, const struct group *g, const struct group_node *n)
{
    return at.begun ? &n->backup : __real_group_get_backup(g, n);
}

WRAP(const char *, group_state, const struct group *g, const struct group_node *n)
{
    return !at.begun ? __real_group_state(g, n) : n->id != 2 ? "up" : "silent";
}

WRAP(void, group_describe, const struct group *g, char *text, size_t size)
{
    if (at.begun)
        snprintf(text, size, "1 of 2 reachable");
    else
        __real_group_describe(g, text, size);
}
