/* wait_graph: parses the agents' lock waits, assigns them to transactions, and adds the edges. */
#include "coordinator/leader/deadlock/wait_graph.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "coordinator/leader/deadlock/named_waits.h"
#include "libtx/shared/util/json.h"

enum {
    VICTIM_GRACE_MS = 2000, /* how long a victim's client gets to end the wait */
    VICTIM_CHOICES = 3,     /* after this many choices of the same victim, another one is chosen */
};

/* The branch that works in a database session. */
struct backend_owner {
    struct backend_key key;
    struct open_txn *txn; /* NULL if no client has reported the transaction, or two claim the session */
    uint16_t branch;
    bool is_proved;               /* the claim comes from an agent, not from a client */
    const struct open_root *root; /* for a proved claim, even if the branch's part has voted; may be NULL */
    UT_hash_handle hh;
};

/* A database session's stamp (struct wire_stamp), as an agent has read it. With backend 0, it applies to all
 * sessions of the server. */
struct backend_stamp {
    struct backend_key key;
    uint64_t stamp;
    UT_hash_handle hh;
};

static const char *waits_json_text(const cJSON *o, const char *name)
{
    const char *text = cJSON_GetStringValue(cJSON_GetObjectItem(o, name));

    return text != NULL ? text : "";
}

static struct backend_key backend_of(const struct waits_question *q, const cJSON *o)
{
    return (struct backend_key){q->server, json_number(cJSON_GetObjectItem(o, "backend"), 0)};
}

static const struct waits_question *first_question(const struct lock_round *round, const char *resource)
{
    const struct waits_question *q;

    HASH_FIND_STR(round->by_resource, resource, q);
    return q;
}

struct waits_question *wait_graph_add_question(struct lock_round *round, const char *resource)
{
    struct waits_question *q = leader_alloc(1, sizeof *q);

    snprintf(q->resource, sizeof q->resource, "%s", resource);
    if (first_question(round, resource) == NULL)
        HASH_ADD_STR(round->by_resource, resource, q);
    DL_APPEND(round->questions, q);
    round->n_questions++;
    return q;
}

/* Which transaction owns a database session */

static struct backend_stamp *backend_stamp_find(const struct lock_round *round, const struct backend_key *key)
{
    struct backend_stamp *s;

    HASH_FIND(hh, round->stamps, key, sizeof *key, s);
    return s;
}

static void backend_stamp_add(struct lock_round *round, const struct waits_question *q, const cJSON *o)
{
    const struct backend_stamp read = {.key = backend_of(q, o),
                                       .stamp = json_number(json_member(o, "stamp"), 0)};
    struct backend_stamp *s;

    if (read.stamp == 0 || backend_stamp_find(round, &read.key) != NULL)
        return;
    s = leader_alloc(1, sizeof *s);
    *s = read;
    HASH_ADD(hh, round->stamps, key, sizeof s->key, s);
}

/* Returns whether the server's session is another one than the branch's, although it has the same number. The
 * branch may be on another server, or its session may have ended. If a stamp is unknown, the number decides. */
static bool backend_is_other(const struct lock_round *round, const struct backend_key *key, uint64_t stamp)
{
    const struct backend_stamp *s = backend_stamp_find(round, key);

    if (s == NULL)
        s = backend_stamp_find(round, &(struct backend_key){key->server, 0});
    return stamp != 0 && s != NULL && s->stamp != stamp;
}

static struct backend_owner *backend_owner_find(const struct lock_round *round, const struct backend_key *key)
{
    struct backend_owner *o;

    HASH_FIND(hh, round->owners, key, sizeof *key, o);
    return o;
}

/* Records which transaction works in a database session. Add agents' claims before clients' claims. A session
 * that two clients claim belongs to neither. */
static void backend_owner_add(struct lock_round *round, const struct backend_owner *claim)
{
    struct backend_owner *o = backend_owner_find(round, &claim->key);

    if (o == NULL) {
        o = leader_alloc(1, sizeof *o);
        *o = *claim;
        HASH_ADD(hh, round->owners, key, sizeof o->key, o);
    } else if (!o->is_proved && o->txn != claim->txn) {
        o->txn = NULL;
    }
}

static const struct open_txn_branch *branch_find(const struct open_txn *t, unsigned number)
{
    for (size_t i = 0; i < t->n_branches; i++) {
        if (t->branches[i].number == number)
            return &t->branches[i];
    }
    return NULL;
}

static void claim_remote(struct lock_round *round, const struct waits_question *q, const cJSON *branch)
{
    struct backend_owner claim = {.key = backend_of(q, branch), .is_proved = true};
    struct txid id;
    unsigned number;

    if (!gid_parse(waits_json_text(branch, "gid"), &id, &number) ||
        backend_is_other(round, &claim.key, json_number(json_member(branch, "stamp"), 0)))
        return;
    claim.root = open_root_find(round->roots, &id);
    claim.txn = claim.root != NULL ? claim.root->parts : NULL;
    while (claim.txn != NULL &&
           (number < JOINED_FIRST ? !txid_equal(&claim.txn->id, &id) : branch_find(claim.txn, number) == NULL))
        claim.txn = claim.txn->part_next;
    claim.branch = (uint16_t)number;
    backend_owner_add(round, &claim);
}

static void claim_direct(struct lock_round *round, struct open_txn *t, const struct open_txn_branch *b)
{
    const struct waits_question *q = b->backend != 0 ? first_question(round, b->resource) : NULL;

    for (; q != NULL && strcmp(q->resource, b->resource) == 0; q = q->next) {
        const struct backend_key key = {q->server, b->backend};

        if (!backend_is_other(round, &key, b->stamp))
            backend_owner_add(round, &(struct backend_owner){.key = key, .txn = t, .branch = b->number});
    }
}

/* Returns `t` if its client reported it after `since_ms`, otherwise NULL. An older report may be outdated,
 * because connections are reused for other transactions. */
static struct open_txn *if_reported_since(struct open_txn *t, uint64_t since_ms)
{
    return t != NULL && t->heard_ms > since_ms ? t : NULL;
}

/* Waits */

static struct lock_wait *lock_wait_find(const struct lock_round *round, const struct backend_key *key)
{
    struct lock_wait *w;

    HASH_FIND(hh, round->waits, key, sizeof *key, w);
    return w;
}

static void lock_wait_read_holders(struct lock_wait *w, const char *text)
{
    while (*text != '\0' && w->n_holders < ROUND_HOLDERS) {
        struct lock_holder h = {.since_ms = w->since_ms};
        size_t len = strcspn(text, " ");
        char word[GID_SIZE];
        unsigned number = 0;

        snprintf(word, sizeof word, "%.*s", (int)len, text);
        h.backend = strtoull(word, NULL, 10);
        if (h.backend != 0 || gid_parse(word, &h.prepared, &number)) {
            h.branch = (uint16_t)number;
            w->holders[w->n_holders++] = h;
        }
        text += len + (text[len] == ' ');
    }
}

/* Returns a new node, or NULL if the round has it already or is full. */
static struct lock_wait *lock_wait_new(struct lock_round *round, const struct backend_key *key)
{
    struct lock_wait *w;

    if (key->backend == 0 || lock_wait_find(round, key) != NULL)
        return NULL;
    if (round->graph.n_nodes == ROUND_WAITS) {
        round->gaps[GAP_WAITS] = "";
        return NULL;
    }
    w = leader_alloc(1, sizeof *w);
    w->key = *key;
    w->node = round->graph.n_nodes++;
    w->since_ms = round->ended_ms;
    round->nodes[w->node] = w;
    HASH_ADD(hh, round->waits, key, sizeof w->key, w);
    return w;
}

/* Adds a lock wait to the round. Duplicates are normal: several agents, or several resources in one server,
 * report the same wait. */
static void lock_wait_add(struct lock_round *round, const struct waits_question *q, const cJSON *o)
{
    struct backend_key key = backend_of(q, o);
    struct lock_wait *w = lock_wait_new(round, &key);

    if (w == NULL)
        return;
    w->statement = json_number(cJSON_GetObjectItem(o, "statement"), 0);
    w->resource = q->resource;
    w->query = waits_json_text(o, "query");
    lock_wait_read_holders(w, waits_json_text(o, "holders"));
    if (w->n_holders == ROUND_HOLDERS)
        round->gaps[GAP_HOLDERS] = q->resource;
}

static void lock_wait_continue(struct lock_wait *w, const struct lock_wait *before)
{
    if (before == NULL || before->statement != w->statement)
        return;
    w->since_ms = before->since_ms;
    for (struct lock_holder *h = w->holders; h < w->holders + w->n_holders; h++) {
        for (const struct lock_holder *old = before->holders; old < before->holders + before->n_holders;
             old++) {
            if (old->backend == h->backend && txid_equal(&old->prepared, &h->prepared))
                h->since_ms = old->since_ms;
        }
    }
}

static void lock_wait_assign(struct lock_wait *w, const struct backend_owner *o)
{
    const struct open_txn_branch *b;

    if (o == NULL || if_reported_since(o->txn, w->since_ms) == NULL)
        return;
    w->txn = o->txn;
    w->branch = o->branch;
    w->root_next = w->txn->root->waits;
    w->txn->root->waits = w;
    b = branch_find(w->txn, w->branch);
    if (b != NULL)
        w->resource = b->resource;
}

/* Adds the transaction's wait for a named lock, if it has one. Only its client knows whether it still waits. So
 * it counts if the previous round had it too, and the client has reported it since. */
static void named_wait_add(const struct leader *ld, struct lock_round *round, const struct lock_round *before,
                           struct open_txn *t)
{
    const struct backend_key key = {t->id.session, t->id.sequence};
    const struct lock_claim *claim = named_waits_claim(ld, t);
    struct lock_wait *w = claim != NULL ? lock_wait_new(round, &key) : NULL;

    if (w == NULL)
        return;
    w->claim = claim;
    w->statement = claim->request;
    w->resource = w->query = "";
    lock_wait_continue(w, before != NULL ? lock_wait_find(before, &key) : NULL);
    if (before != NULL && w->since_ms < round->ended_ms)
        lock_wait_assign(w, &(struct backend_owner){.txn = if_reported_since(t, before->ended_ms)});
}

static void read_waits_answer(struct lock_round *round, struct waits_question *q)
{
    const char *server = waits_json_text(q->answer, "server");
    const cJSON *branches = cJSON_GetObjectItem(q->answer, "branches");
    const cJSON *stamps = cJSON_GetObjectItem(q->answer, "stamps");
    const cJSON *waits = cJSON_GetObjectItem(q->answer, "waits"), *o;
    uint8_t hash[crypto_hash_sha256_BYTES];

    if (*server == '\0') {
        if (q->has_locks)
            round->gaps[GAP_ANSWER] = q->resource;
        return;
    }
    if (cJSON_GetArraySize(waits) >= ROUND_ANSWER_WAITS)
        round->gaps[GAP_WAITS] = q->resource;
    crypto_hash_sha256(hash, (const uint8_t *)server, strlen(server));
    q->server = le_get(hash, sizeof q->server);
    cJSON_ArrayForEach(o, stamps)
    {
        backend_stamp_add(round, q, o);
    }
    cJSON_ArrayForEach(o, branches)
    {
        claim_remote(round, q, o);
    }
    cJSON_ArrayForEach(o, waits)
    {
        lock_wait_add(round, q, o);
    }
}

/* Edges */

/* Ranks a transaction as a victim. An earlier victim ranks highest, then one that has lost its session, then
 * the youngest; the id breaks ties. Returns 0 if it must not be chosen. */
static uint64_t victim_rank(const struct leader *ld, const struct open_txn *t)
{
    uint64_t age_ms = t->age_ms + (ld->now - t->heard_ms);
    uint64_t youth = age_ms < UINT32_MAX ? UINT32_MAX - age_ms : 1;
    uint64_t is_victim = t->state == OPEN_VICTIM || t->choices > 0;
    uint64_t is_fenced = t->id.session != t->client_session->id;

    if (t->state == OPEN_ENDING || t->choices >= VICTIM_CHOICES)
        return 0;
    return is_victim << 63 | is_fenced << 62 | youth << 24 | (t->id.session & 0xfff) << 12 |
           (t->id.sequence & 0xfff);
}

static void edge_add(struct cycle_graph *g, const struct lock_wait *from, const struct lock_wait *to,
                     uint64_t rank)
{
    if (to == NULL || g->n_edges == ROUND_EDGES)
        return;
    if (g->edges == NULL)
        g->edges = leader_alloc(ROUND_EDGES, sizeof *g->edges);
    g->edges[g->n_edges++] = (struct cycle_edge){from->node, to->node, rank};
}

/* Returns the lowest rank, for a victim whose rollback would not release the lock: its retry would meet the
 * same cycle.
 */
static uint64_t last_resort_rank(const struct leader *ld, const struct open_txn *t)
{
    return victim_rank(ld, t) != 0;
}

static void edges_to_root(const struct leader *ld, struct lock_round *round, const struct lock_wait *w,
                          const struct open_root *root, bool is_last_resort)
{
    for (const struct lock_wait *other = root->waits; other != NULL; other = other->root_next)
        edge_add(&round->graph, w, other,
                 is_last_resort ? last_resort_rank(ld, other->txn) : victim_rank(ld, other->txn));
}

/* Adds edges to the other waits that block the locker's thread. `k` may be NULL. */
static void edges_to_thread(const struct leader *ld, struct lock_round *round, const struct lock_wait *w,
                            const struct locker *k)
{
    const struct client_session *cs = k != NULL ? leader_find_session(ld, k->session) : NULL;

    for (const struct open_txn *t = cs != NULL ? cs->open : NULL; t != NULL; t = t->next) {
        if (t->root->waits != NULL && named_waits_stalls(ld, t, k))
            edges_to_root(ld, round, w, t->root, true);
    }
}

static void edges_to_owners(const struct leader *ld, struct lock_round *round, const struct lock_round *before,
                            const struct lock_wait *w)
{
    if (!named_waits_is_blocked(ld, round->txns, w->claim, before->ended_ms))
        return;
    for (const struct lock_claim *o = w->claim->lock->owners; o != NULL; o = o->next) {
        const struct txid id = named_waits_id(ld, o->locker);
        const struct open_root *root = open_root_find(round->roots, &id);

        if (o->locker == w->claim->locker || o->token >= before->next_token)
            continue;
        if (root != NULL && root->waits != NULL)
            edges_to_root(ld, round, w, root, named_waits_has_handle(o));
        edges_to_thread(ld, round, w, o->locker);
    }
}

/* Returns the holder's transaction, or NULL. `o` owns the holder's session, or is NULL. */
static const struct open_root *holder_root(const struct lock_round *round, const struct lock_holder *h,
                                           const struct backend_owner *o)
{
    if (o == NULL)
        return open_root_find(round->roots, &h->prepared);
    if (o->is_proved)
        return o->root;
    return if_reported_since(o->txn, h->since_ms) != NULL ? o->txn->root : NULL;
}

/* Returns whether `t` may be chosen because it waits for this branch of its root. A service's part may be
 * chosen during its vote too, where a deferred constraint can wait: the vote decides nothing. */
static bool is_blocked_by_other_part(const struct open_txn *t, unsigned branch)
{
    if (!t->spans_services || branch_find(t, branch) != NULL || t->choices >= VICTIM_CHOICES)
        return false;
    return t->state != OPEN_ENDING || !txid_equal(&t->id, &t->root->id);
}

static void edges_to_holder(const struct leader *ld, struct lock_round *round, struct lock_wait *w,
                            const struct lock_holder *h)
{
    const struct backend_key key = {w->key.server, h->backend};
    const struct backend_owner *o = backend_owner_find(round, &key);
    const struct lock_wait *itself = lock_wait_find(round, &key);
    const struct open_root *root = holder_root(round, h, o);

    edge_add(&round->graph, w, itself, 0);
    if (root == NULL)
        return;
    if (if_reported_since(w->txn, h->since_ms) != NULL && w->txn->root == root)
        w->is_self_blocked |= is_blocked_by_other_part(w->txn, o != NULL ? o->branch : h->branch);
    for (const struct lock_wait *other = root->waits; other != NULL; other = other->root_next) {
        if (other != itself && if_reported_since(other->txn, h->since_ms) != NULL)
            edge_add(&round->graph, w, other, victim_rank(ld, other->txn));
    }
    if (if_reported_since(open_txn_find(round->txns, &root->id), h->since_ms) != NULL)
        edges_to_thread(ld, round, w,
                        locker_find(ledger_locks(ld->ledger), root->id.session, root->id.sequence));
}

static void edges_from(const struct leader *ld, struct lock_round *round, const struct lock_round *before,
                       struct lock_wait *w)
{
    if (w->txn != NULL && w->txn->choices > 0 && ld->now - w->txn->chosen_ms < VICTIM_GRACE_MS + round->pace_ms)
        return;
    if (w->claim != NULL && w->txn != NULL)
        edges_to_owners(ld, round, before, w);
    for (size_t i = 0; i < w->n_holders; i++) {
        if (w->holders[i].since_ms < round->ended_ms)
            edges_to_holder(ld, round, w, &w->holders[i]);
    }
}

void wait_graph_build(struct leader *ld, struct lock_round *round, const struct lock_round *before)
{
    round->ended_ms = ld->now;
    round->next_token = ledger_locks(ld->ledger)->next_token;
    for (struct waits_question *q = round->questions; q != NULL; q = q->next)
        read_waits_answer(round, q);
    for (struct open_root *root = round->roots; root != NULL; root = root->hh.next)
        root->waits = NULL;
    for (struct open_txn *t = round->txns; t != NULL; t = t->hh.next)
        named_wait_add(ld, round, before, t);
    if (before == NULL || round->waits == NULL)
        return;
    for (struct open_txn *t = round->txns; t != NULL; t = t->hh.next) {
        for (size_t i = 0; i < t->n_branches; i++)
            claim_direct(round, t, &t->branches[i]);
    }
    for (struct lock_wait *w = round->waits; w != NULL; w = w->hh.next) {
        if (w->claim != NULL)
            continue;
        lock_wait_continue(w, lock_wait_find(before, &w->key));
        lock_wait_assign(w, backend_owner_find(round, &w->key));
    }
    for (size_t i = 0; i < round->graph.n_nodes; i++)
        edges_from(ld, round, before, round->nodes[i]);
    if (round->graph.n_edges == ROUND_EDGES)
        round->gaps[GAP_HOLDERS] = "";
}

void wait_graph_free(struct lock_round *round)
{
    struct backend_stamp *s, *next_stamp;
    struct backend_owner *o, *next;
    struct waits_question *q, *next_question;

    if (round == NULL)
        return;
    HASH_ITER(hh, round->stamps, s, next_stamp)
    {
        HASH_DEL(round->stamps, s);
        free(s);
    }
    HASH_ITER(hh, round->owners, o, next)
    {
        HASH_DEL(round->owners, o);
        free(o);
    }
    for (size_t i = 0; i < round->graph.n_nodes; i++) {
        HASH_DEL(round->waits, round->nodes[i]);
        free(round->nodes[i]);
    }
    HASH_ITER(hh, round->by_resource, q, next_question)
    {
        HASH_DEL(round->by_resource, q);
    }
    DL_FOREACH_SAFE(round->questions, q, next_question)
    {
        cJSON_Delete(q->answer);
        free(q);
    }
    free(round->graph.edges);
    free(round);
}
