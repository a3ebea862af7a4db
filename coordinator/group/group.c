/* group: tracks the members and which of them are up, greets them, and explains why there is no leader. */
#include "coordinator/group/group.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/auth/authenticate.h"
#include "coordinator/group/handover.h"
#include "coordinator/group/notes.h"
#include "coordinator/group/state.h"
#include "coordinator/group/warnings.h"
#include "coordinator/ledger/record.h"
#include "libtx/shared/util/log.h"

enum {
    GROUP_SILENCE_MS = 2000, /* a node counts as down after this silence; Raft does not use this value */
    /* A lone voter listens this long at its start. That covers a redial and an exchange of greetings. */
    GROUP_LISTEN_MS = 2000,
    GROUP_COPY_MS = 600000, /* how long an old copy is still reported while the original node is up */
};

struct group_node *group_find_mutable(struct group *g, uint64_t id)
{
    const struct group_node *n = group_find(g, id);

    return n != NULL ? &g->nodes[n - g->nodes] : NULL;
}

/* Stalled nodes */

static void node_set_stored(struct group_node *n, uint64_t index)
{
    if (index != n->last_index)
        n->stalled_rounds = 0;
    n->last_index = index;
}

/* Counts rounds instead of time, so that a pause of this process blames no node. Without a leader nobody sends
 * entries, so no node counts as stalled. */
static void count_stalled_rounds(struct group *g, const struct replog_status *log)
{
    const struct group_node *leader = group_find(g, log->leader_id);
    uint64_t newest = leader != NULL ? MAX(log->last_index, leader->last_index) : 0;

    for (size_t i = 0; i < g->n; i++) {
        struct group_node *n = &g->nodes[i];
        bool has_index = n->greeted || n->id == log->node_id;

        if (n->voter && group_alive(g, n) && has_index && n->last_index < newest)
            n->stalled_rounds++;
        else
            n->stalled_rounds = 0;
    }
}

/* Messages from other nodes */

static bool on_receive(void *ctx, uint64_t from, const void *data, size_t len)
{
    struct group *g = ctx;
    struct group_node *n;

    if (g->replog == NULL || !replog_receive(g->replog, data, len))
        return false;
    n = group_find_mutable(g, from);
    if (n != NULL)
        n->heard_ms = uv_now(g->loop);
    return true;
}

static void greet(struct group *g, const struct replog_status *log, uint64_t to, const char *address)
{
    const struct peer_greeting p = {.group = replog_group(g->replog),
                                    .log = replog_log_id(g->replog),
                                    .last_index = log->stored_index,
                                    .clients = g->options.clients};

    transport_greet(g->peers, to, address, &p);
}

/* Remembers a node that counts this one as a member, but is missing from this node's configuration. */
static void note_stranger(struct group *g, const struct peer_greeting *p)
{
    g->stranger.id = p->id;
    snprintf(g->stranger.address, sizeof g->stranger.address, "%s", p->address);
}

static bool on_greeted(void *ctx, const struct peer_greeting *p)
{
    struct group *g = ctx;
    struct group_node *n = group_find_mutable(g, p->id);

    if (g->replog == NULL || p->group != replog_group(g->replog) || p->log != replog_log_id(g->replog))
        return false;
    if (n == NULL) {
        note_stranger(g, p);
        return false;
    }
    n->heard_ms = uv_now(g->loop);
    n->greeted = true;
    n->greeted_ms = n->heard_ms;
    if (n->backup_greetings > 0)
        n->backup_greetings--;
    else
        n->backup = (struct group_backup){0};
    node_set_stored(n, p->last_index);
    snprintf(n->address, sizeof n->address, "%s", p->address);
    leader_set_node_address(g->leader, n->heard_ms, p->id, p->clients);
    return true;
}

static void on_get_watermarks(void *ctx, uint64_t to, bool wants_all, struct watermark_list *out)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_get_watermarks(g->replog, to, wants_all, out);
}

static void on_take_watermarks(void *ctx, uint64_t from, const struct watermark_list *list)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_take_watermarks(g->replog, from, list);
}

static void on_down(void *ctx, uint64_t id, bool is_down)
{
    struct group *g = ctx;

    if (g->replog != NULL)
        replog_note_node(g->replog, id, is_down);
}

static bool on_one_node(void *ctx, const uint8_t a[KEY_SIZE], const uint8_t b[KEY_SIZE])
{
    const struct group *g = ctx;

    return authenticator_one_node(g->options.authenticator, a, b);
}

static void on_impersonated(void *ctx, uint64_t id, const uint8_t key[KEY_SIZE])
{
    struct group *g = ctx;
    char text[KEY_TEXT_SIZE];

    if (uv_now(g->loop) - g->impersonated_ms < GROUP_SILENCE_MS)
        return;
    g->impersonated_ms = uv_now(g->loop);
    key_format(key, text);
    log_line(LOG_WARN, "impersonated",
             "node=%" PRIu64
             " key=%s text=\"a key of another name claims to be this node; if the node has a new key, add it "
             "under the old key's name, or revoke the old key: txadmin key revoke\"",
             id, text);
}

/* A round of greetings */

static void forget_old_copies(struct group *g)
{
    for (struct group_node *n = g->nodes; n < g->nodes + g->n; n++) {
        if (n->heard_ms > n->copy_ms + GROUP_COPY_MS)
            *n->copy_address = '\0';
    }
}

static void on_handed_over(void *arg, int rc, const char *why)
{
    (void)arg;
    if (rc != TX_OK)
        log_line(LOG_WARN, "transfer", "error=\"%s\"", why != NULL ? why : tx_strerror(rc));
}

void group_hand_over(struct group *g, uint64_t to)
{
    replog_transfer(g->replog, to, on_handed_over, NULL);
}

/* Lists the other voters that are up, and have reported that callers accept their certificates. */
static size_t list_fit_nodes(const struct group *g, uint64_t out[PEER_NODES])
{
    size_t n_fit = 0;

    for (const struct group_node *n = g->nodes; n < g->nodes + g->n; n++) {
        if (n->voter && n->has_reported_tls && *n->tls.error == '\0' && group_alive(g, n) &&
            !group_is_stalled(n))
            out[n_fit++] = n->id;
    }
    return n_fit;
}

uint64_t group_find_successor(const struct group *g)
{
    uint64_t fit[PEER_NODES];

    for (const struct group_node *n = g->nodes; n < g->nodes + g->n; n++) {
        if (*n->tls.error != '\0')
            return list_fit_nodes(g, fit) > 0 ? fit[0] : 0;
    }
    return 0;
}

/* New programs cannot connect to a leader whose certificate they refuse. So it yields to a voter whose
 * certificate is good, over the connections that are still open. */
static void yield_if_refused(struct group *g, const struct replog_status *log, const struct group_tls *own)
{
    uint64_t fit[PEER_NODES], to;

    if (*own->error == '\0' || !leader_is_active(g->leader) || log->is_transferring)
        return;
    handover_set_role(&g->handover, uv_now(g->loop), true);
    to = handover_choose_successor(&g->handover, uv_now(g->loop), fit, list_fit_nodes(g, fit));
    if (to == 0)
        return;
    log_line(LOG_WARN, "tls_handover",
             "to=%" PRIu64 " error=\"%s\" text=\"this node hands the lead to one whose certificate is good; "
             "replace its tls_cert\"",
             to, own->error);
    group_hand_over(g, to);
}

static void group_on_timer(uv_timer_t *timer)
{
    struct group *g = timer->data;
    const struct group_tls tls = group_get_own_tls(g);
    struct replog_status status;

    replog_get_status(g->replog, &status);
    replog_save_watermarks(g->replog);
    if (status.is_old_copy && group_is_listening(g))
        notes_send_copy(g);
    if (status.is_behind)
        return; /* a greeting would draw the others' messages away from the original node */
    notes_send_tls(g, &tls);
    notes_send_backup(g);
    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id != g->options.node_id)
            greet(g, &status, g->nodes[i].id, g->nodes[i].address);
        else
            node_set_stored(&g->nodes[i], status.stored_index);
    }
    count_stalled_rounds(g, &status);
    forget_old_copies(g);
    notes_send_log_state(g);
    notes_send_bid(g, &status);
    notes_send_keys(g);
    warnings_log(g);
    yield_if_refused(g, &status, &tls);
}

/* replog's callbacks */

void group_send(void *group, uint64_t to, const char *address, const void *data, size_t len)
{
    struct group *g = group;

    transport_send(g->peers, to, address, data, len);
}

static struct group_node node_make(struct group *g, const struct replog_member *m)
{
    const struct group_node *old = group_find_mutable(g, m->id);
    struct group_node n = old != NULL ? *old : (struct group_node){.id = m->id};
    bool self = m->id == g->options.node_id && g->options.peer_address != NULL;

    n.voter = m->voter;
    snprintf(n.address, sizeof n.address, "%s", self ? g->options.peer_address : m->address);
    n.moved = strcmp(n.address, m->address) != 0;
    return n;
}

static void group_publish_members(struct group *g)
{
    uint64_t ids[PEER_NODES];

    for (size_t i = 0; i < g->n; i++)
        ids[i] = g->nodes[i].id;
    transport_keep(g->peers, ids, g->n);
    if (g->leader != NULL)
        leader_set_members(g->leader, uv_now(g->loop), ids, g->n);
}

void group_members(void *group, const struct replog_member *members, size_t n)
{
    struct group *g = group;
    struct group_node nodes[PEER_NODES];

    n = n < PEER_NODES ? n : PEER_NODES;
    for (size_t i = 0; i < n; i++)
        nodes[i] = node_make(g, &members[i]);
    if (n > 0)
        memcpy(g->nodes, nodes, n * sizeof *nodes);
    g->n = n;
    group_publish_members(g);
}

bool group_is_restore_pending(const struct group *g)
{
    return g->is_restore_pending;
}

/* For admin */

void group_note_relief(struct group *g)
{
    handover_set_role(&g->handover, uv_now(g->loop), true);
    handover_note_relief(&g->handover, uv_now(g->loop));
}

bool group_allows_handover(const struct group *g)
{
    return g->options.allows_handover;
}

struct group_tls group_get_own_tls(const struct group *g)
{
    struct tls_config *tls = g->options.security != NULL ? g->options.security->tls : NULL;
    struct group_tls own = {0};
    struct tx_error e;

    if (tls == NULL)
        return own;
    own.mode = tls_config_get_mode(tls);
    own.expiry_s = (uint64_t)tls_config_get_expiry(tls);
    if (tls_config_check(tls, &e) != TX_OK)
        snprintf(own.error, sizeof own.error, "%s", e.msg);
    if (tls_config_check_files(tls, &e) != TX_OK)
        snprintf(own.files_error, sizeof own.files_error, "%s", e.msg);
    return own;
}

bool group_find_tls(const struct group *g, const struct group_node *n, struct group_tls *out)
{
    bool is_self = n->id == g->options.node_id;

    *out = is_self ? group_get_own_tls(g) : n->tls;
    return is_self || (n->has_reported_tls && group_alive(g, n));
}

bool group_is_less_fit(const struct group *g, const struct group_node *n)
{
    return *n->tls.error != '\0' && *group_get_own_tls(g).error == '\0';
}

void group_set_own_backup(struct group *g, const struct group_backup *backup)
{
    g->backup = *backup;
}

const struct group_backup *group_get_backup(const struct group *g, const struct group_node *n)
{
    return n == NULL || n->id == g->options.node_id ? &g->backup : &n->backup;
}

bool group_find_stored_index(const struct group *g, uint64_t id, uint64_t *index)
{
    const struct group_node *n = group_find(g, id);

    if (n == NULL || n->greeted_ms == 0 || uv_now(g->loop) - n->greeted_ms > 3 * GROUP_GREET_MS)
        return false;
    *index = n->last_index;
    return true;
}

bool group_is_listening(const struct group *g)
{
    return g->options.peer_listen != NULL;
}

const char *group_peer_address(const struct group *g)
{
    return g->options.peer_address;
}

const char *group_refusal(const struct group *g, uint64_t id)
{
    return transport_refusal(g->peers, id);
}

struct peer_traffic group_traffic(const struct group *g)
{
    return transport_traffic(g->peers);
}

const struct group_node *group_nodes(const struct group *g, size_t *n)
{
    *n = g->n;
    return g->nodes;
}

const struct group_node *group_find(const struct group *g, uint64_t id)
{
    for (size_t i = 0; i < g->n; i++) {
        if (g->nodes[i].id == id)
            return &g->nodes[i];
    }
    return NULL;
}

size_t group_voters(const struct group *g)
{
    size_t voters = 0;

    for (size_t i = 0; i < g->n; i++)
        voters += g->nodes[i].voter;
    return voters;
}

bool group_alive(const struct group *g, const struct group_node *n)
{
    return n->id == g->options.node_id ||
           (n->heard_ms != 0 && uv_now(g->loop) - n->heard_ms <= GROUP_SILENCE_MS);
}

size_t group_live_nodes(const struct group *g, struct leader_live_node out[PEER_NODES])
{
    size_t n = 0;

    for (size_t i = 0; i < g->n && g->options.security != NULL; i++) {
        const struct group_node *node = &g->nodes[i];
        const uint8_t *key = node->id == g->options.node_id
                                 ? tls_config_get_identity(g->options.security->tls)->public_key
                             : group_alive(g, node) ? transport_key(g->peers, node->id)
                                                    : NULL;

        if (key == NULL)
            continue;
        out[n].node = node->id;
        memcpy(out[n++].key, key, KEY_SIZE);
    }
    return n;
}

const char *group_state(const struct group *g, const struct group_node *n)
{
    if (!group_alive(g, n))
        return "down";
    return n->id == g->options.node_id || uv_now(g->loop) - n->heard_ms <= 3 * GROUP_GREET_MS ? "up" : "silent";
}

void group_describe(const struct group *g, char *text, size_t size)
{
    size_t voters = group_voters(g), reachable = 0, at = 0;

    *text = '\0';
    for (size_t i = 0; i < g->n; i++) {
        const struct group_node *n = &g->nodes[i];

        if (!n->voter)
            continue;
        reachable += group_alive(g, n);
        if (!group_alive(g, n) && at < size)
            at += (size_t)snprintf(text + at, size - at, "node %" PRIu64 " (%s) is %s, ", n->id, n->address,
                                   group_is_old_copy(n) ? "an old copy" : "unreachable");
    }
    if (at < size)
        snprintf(text + at, size - at, "%zu of %zu reachable, %zu needed", reachable, voters, voters / 2 + 1);
}

/* Opening and closing */

int group_open(struct group **out, uv_loop_t *loop, const struct group_options *options, struct tx_error *e)
{
    struct group *g = calloc(1, sizeof *g);
    struct transport_options peer = {.node_id = options->node_id,
                                     .listen = options->peer_listen,
                                     .address = options->peer_address,
                                     .receive = on_receive,
                                     .greeted = on_greeted,
                                     .noted = notes_take,
                                     .one_node = on_one_node,
                                     .impersonated = on_impersonated,
                                     .down = on_down,
                                     .get_watermarks = on_get_watermarks,
                                     .take_watermarks = on_take_watermarks,
                                     .ctx = g,
                                     .security = options->security};
    int rc;

    if (g == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    g->options = *options;
    g->loop = loop;
    rc = transport_open(&g->peers, loop, &peer, e);
    if (rc != TX_OK) {
        free(g);
        return rc;
    }
    uv_timer_init(loop, &g->timer);
    g->timer.data = g;
    *out = g;
    return TX_OK;
}

void group_start(struct group *g, struct replog *replog, struct leader *leader)
{
    g->replog = replog;
    g->leader = leader;
    if (group_is_listening(g))
        replog_listen_first(replog, GROUP_LISTEN_MS);
    if (g->n > 0)
        group_publish_members(g); /* the log may have reported the members before the leader was set */
    uv_timer_start(&g->timer, group_on_timer, GROUP_GREET_MS, GROUP_GREET_MS);
}

void group_stop(struct group *g)
{
    g->replog = NULL;
    g->leader = NULL;
    uv_timer_stop(&g->timer);
    transport_stop(g->peers);
}

void group_drop(struct group *g, const uint8_t key[KEY_SIZE])
{
    transport_drop(g->peers, key);
}

static void group_on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void group_close(struct group *g)
{
    group_stop(g);
    transport_close(g->peers);
    uv_close((uv_handle_t *)&g->timer, group_on_closed);
}
