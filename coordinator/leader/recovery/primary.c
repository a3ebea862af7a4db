/* primary: judges the server that an agent reports; see primary.h. The first row that applies wins:
 *
 *   it is the primary                                              STANDING_PRIMARY
 *   it got STANDING_OTHER before                                   STANDING_OTHER
 *   another agent still reaches the primary on a new connection    STANDING_OTHER
 *   it lacks the commit in the resource's position (lineage.h)     STANDING_BEHIND
 *   otherwise it becomes the primary                               STANDING_PRIMARY
 *
 * The second row keeps a wrong server from taking over while the right one, or its agent, restarts. The log has
 * none of this: agents repeat their verdicts to a new leader.
 *
 * Each run of a service counts as a server. A standby may share the primary's store, so it is checked despite
 * the second row, once all other processes are gone. */
#include "coordinator/leader/recovery/primary.h"

#include "coordinator/leader/core/balance.h"
#include "coordinator/leader/core/pending.h"
#include "coordinator/leader/core/resources.h"
#include "coordinator/leader/recovery/lineage.h"
#include "coordinator/leader/recovery/position.h"
#include "libtx/shared/util/json.h"

enum {
    PRIMARY_RETRY_MS = 200,    /* pause after a question that led to no verdict */
    PRIMARY_SILENCE_MS = 3000, /* after this much silence, an agent no longer counts as reaching its server */
};

struct primary {
    struct leader *leader;
    struct served_resource *served;
    struct server_id server; /* all zeros: none is known */
    bool is_inherited;       /* an earlier leader chose it, and a later one may have replaced it */
    bool is_rechecked;       /* it was checked again because the resource has a lineage problem */
    /* The question under way: the generations of the agent that waits for a verdict, and of the one that was
     * asked. 0: there is none. */
    uint64_t waiting, asked;
};

static void judge_all(struct primary *p);

static struct primary *primary_get(struct leader *ld, struct served_resource *s)
{
    if (s->primary == NULL) {
        s->primary = resources_attach(s, sizeof *s->primary);
        s->primary->leader = ld;
        s->primary->served = s;
    }
    return s->primary;
}

static bool is_connected(const struct leader *ld, const struct agent_resource *ar)
{
    return ar->server.generation != 0 && ar->kind_matches && ar->instance == ar->agent->instance &&
           balance_silence_ms(ld, ar->agent) <= PRIMARY_SILENCE_MS;
}

static struct agent_resource *find_generation(const struct primary *p, uint64_t generation)
{
    struct agent_resource *ar = p->served->agents;

    while (ar != NULL && ar->server.generation != generation)
        ar = ar->resource_next;
    return ar;
}

/* Of the agents that reach the primary, returns the one that was asked longest ago, or NULL. Skips those whose
 * server also matches `other`; that happens only if an agent reports no database. */
static struct agent_resource *find_on_primary(const struct primary *p, struct server_id other)
{
    struct agent_resource *found = NULL;

    for (struct agent_resource *ar = p->served->agents; ar != NULL; ar = ar->resource_next) {
        if (ar->server.standing == STANDING_PRIMARY && is_connected(p->leader, ar) &&
            !server_id_is_same(ar->server.id, other) &&
            (found == NULL || ar->verdict.retry_ms < found->verdict.retry_ms))
            found = ar;
    }
    return found;
}

/* Verdicts */

static void set_standing(struct leader *ld, struct agent_resource *ar, enum standing standing)
{
    bool up = ar->is_reachable && (ar->server.generation == 0 || standing_may_finish(standing));

    if (up && !ar->up)
        ar->served->changes++;
    ar->up = up;
    if (standing == STANDING_PRIMARY)
        ar->verdict.doubted_ms = 0;
    if (standing == ar->server.standing)
        return;
    ar->server.standing = standing;
    ar->verdict.is_unsent = ld->tasks_dirty = true;
    if (standing != STANDING_UNCHECKED)
        ar->verdict.is_barred = standing == STANDING_OTHER;
}

/* ◆ Makes this server the primary, and stops the work of agents on any other in the same turn of the event
 * loop. */
static void set_primary(struct primary *p, struct server_id server)
{
    p->server = server;
    p->is_inherited = false;
    for (struct agent_resource *ar = p->served->agents; ar != NULL; ar = ar->resource_next) {
        if (is_connected(p->leader, ar) && server_id_is_same(ar->server.id, server))
            set_standing(p->leader, ar, STANDING_PRIMARY);
        else if (standing_may_finish(ar->server.standing))
            set_standing(p->leader, ar, STANDING_UNCHECKED);
        if (ar->server.standing == STANDING_PRIMARY && server.database == 0)
            server.database = p->server.database = ar->server.id.database;
    }
}

/* Asking an agent */

/* Takes the answer of an agent that reaches the primary. An agent that was cut off may have repeated an
 * outdated verdict to this leader. The position then names another server. */
static void take_confirmation(struct primary *p, struct agent_resource *waiting,
                              const struct position_answer *a)
{
    if (p->is_inherited && a->is_successor &&
        (a->lacks != NULL || lineage_problem(p->leader, p->served->name) == NULL))
        set_primary(p, (struct server_id){0});
    else
        set_standing(p->leader, waiting, STANDING_OTHER);
}

/* Delays the verdict on a service's doubtful store. Its process may have taken the name of one that still runs,
 * and that needs time to claim it again (name_clash.h). */
static bool awaits_predecessor(const struct leader *ld, struct agent_resource *ar,
                               const struct position_answer *a)
{
    if (!resources_is_service(ar) || (a->lacks == NULL && !a->is_successor))
        return false;
    if (ar->verdict.doubted_ms == 0)
        ar->verdict.doubted_ms = ld->now;
    return ld->now - ar->verdict.doubted_ms < APPEAR_MS;
}

static bool is_last_standby(const struct primary *p, const struct agent_resource *ar)
{
    return ar->server.standing == STANDING_OTHER && resources_is_service(ar) &&
           p->leader->now - p->leader->leading_since >= APPEAR_MS &&
           resources_oldest_agent(p->leader, p->served) == NULL;
}

/* Judges a server by its own answer. A new leader first lets the primary's agents connect, before it gives work
 * to any other server. */
static void take_check(struct primary *p, struct agent_resource *ar, const struct position_answer *a)
{
    bool is_early = p->server.run == 0 && p->leader->now - p->leader->leading_since < APPEAR_MS;

    if (awaits_predecessor(p->leader, ar, a) || find_on_primary(p, ar->server.id) != NULL ||
        (is_early && (a->is_successor || a->lacks != NULL)))
        return;
    if (a->lacks != NULL)
        set_standing(p->leader, ar, STANDING_BEHIND);
    else
        set_primary(p, ar->server.id);
}

/* Deposes an inherited primary that lacks commits. An agent that was cut off may be the only one that repeats
 * its verdict to a new leader, and then only the resource's lineage problem shows that it is outdated. */
static void take_recheck(struct primary *p, struct agent_resource *ar, const struct position_answer *a)
{
    p->is_rechecked = a->lacks == NULL;
    if (a->lacks == NULL)
        return;
    set_primary(p, (struct server_id){0});
    set_standing(p->leader, ar, STANDING_BEHIND);
}

static void take_answer(struct primary *p, struct agent_resource *waiting, const struct agent_resource *asked,
                        const struct position_answer *a)
{
    bool is_unchecked = waiting->server.standing == STANDING_UNCHECKED;
    bool is_from_primary = asked->server.standing == STANDING_PRIMARY;

    if (asked == waiting && is_unchecked)
        take_check(p, waiting, a);
    else if (asked == waiting && is_from_primary)
        take_recheck(p, waiting, a);
    else if (is_unchecked && is_from_primary)
        take_confirmation(p, waiting, a);
    else if (asked == waiting && is_last_standby(p, waiting) && a->lacks == NULL)
        set_primary(p, waiting->server.id);
}

/* A service's store must also have the commits after the position. A database that lacks only those stays
 * the primary, so that recovery can finish its branches. Its problem keeps new transactions away. */
static bool admits_service(const struct agent_resource *waiting, const struct agent_resource *asked)
{
    return asked == waiting && resources_is_service(asked) && asked->server.standing != STANDING_PRIMARY;
}

static void question_answered(void *arg, const char *json)
{
    struct primary *p = arg;
    struct agent_resource *waiting = find_generation(p, p->waiting), *asked = find_generation(p, p->asked);
    cJSON *answer = json != NULL ? json_parse(json) : NULL;
    struct position_answer a;

    p->waiting = p->asked = 0;
    if (asked != NULL)
        asked->verdict.retry_ms = p->leader->now + PRIMARY_RETRY_MS;
    if (waiting != NULL && asked != NULL && position_read_answer(p->leader, asked, answer, &a)) {
        if (admits_service(waiting, asked) && a.lacks == NULL && a.lacks_reference)
            a.lacks = "a commit after the position";
        take_answer(p, waiting, asked, &a);
        judge_all(p);
    }
    cJSON_Delete(answer);
}

/* Asks an agent about its server. One on the primary must connect anew, because the resource's address may have
 * moved while its connections stayed open. */
static void question_ask(struct primary *p, const struct agent_resource *waiting,
                         const struct agent_resource *asked)
{
    struct leader_inspection q = {.agent = asked->agent->name, .generation = asked->server.generation};
    char position[TEXT_LIMIT + 1];

    if (p->asked != 0 || p->leader->now < asked->verdict.retry_ms || pending_is_full(p->leader))
        return;
    q.question = position_make_question(p->leader, p->served->name, position);
    q.question.lineage.reconnects = asked != waiting;
    if (admits_service(waiting, asked))
        lineage_name_unchecked(p->leader, &q.question);
    p->waiting = waiting->server.generation;
    p->asked = asked->server.generation;
    pending_add_inspection(p->leader, &q, question_answered, p);
}

/* Judging */

/* Whether the server lacks no commit, as far as the leader knows without a question. A server that was behind
 * qualifies once an operator has accepted it, or once it has caught up. */
static bool is_known_complete(const struct primary *p, const struct agent_resource *ar)
{
    return lineage_problem(p->leader, p->served->name) == NULL &&
           (*ledger_get_position(p->leader->ledger, p->served->name).text == '\0' || resources_is_checked(ar));
}

static void judge(struct primary *p, struct agent_resource *ar)
{
    const struct agent_resource *on_primary = find_on_primary(p, ar->server.id);
    bool is_inherited = p->is_inherited;

    if (server_id_is_same(ar->server.id, p->server)) {
        set_primary(p, p->server);
        p->is_inherited = is_inherited;
    } else if (ar->verdict.is_barred) {
        set_standing(p->leader, ar, STANDING_OTHER);
        if (is_last_standby(p, ar))
            question_ask(p, ar, ar);
    } else if (on_primary != NULL) {
        set_standing(p->leader, ar, STANDING_UNCHECKED);
        question_ask(p, ar, on_primary);
    } else if (is_known_complete(p, ar)) {
        set_primary(p, ar->server.id);
    } else if (ar->server.standing == STANDING_UNCHECKED) {
        question_ask(p, ar, ar);
    }
}

/* Checks a primary that an earlier leader chose, if the resource has a lineage problem. A server that has
 * passed this leader's check stays the primary, even if somebody deletes its data. */
static void recheck_if_due(struct primary *p)
{
    const struct agent_resource *ar = find_on_primary(p, (struct server_id){0});

    if (ar != NULL && is_known_complete(p, ar))
        p->is_inherited = false;
    if (ar == NULL || lineage_problem(p->leader, p->served->name) == NULL)
        p->is_rechecked = false;
    else if (p->is_inherited && !p->is_rechecked)
        question_ask(p, ar, ar);
}

static void judge_all(struct primary *p)
{
    for (struct agent_resource *ar = p->served->agents; ar != NULL; ar = ar->resource_next) {
        if (ar->server.standing != STANDING_PRIMARY && is_connected(p->leader, ar))
            judge(p, ar);
    }
    recheck_if_due(p);
}

static void primary_tick(struct leader *ld)
{
    for (struct served_resource *s = ld->served; s != NULL; s = s->hh.next) {
        if (s->primary != NULL)
            judge_all(s->primary);
    }
}

/* Agents' reports */

/* Returns whether the agent keeps STANDING_OTHER, as it does on the same server or in another database. A
 * server that has restarted gets a new check, because it may have become the primary's standby and then its
 * successor. */
static bool stays_barred(const struct primary *p, const struct agent_resource *ar, struct server_id now)
{
    return ar->verdict.is_barred && ar->verdict.instance == ar->instance &&
           now.database == ar->server.id.database &&
           (now.run == ar->server.id.run || server_id_databases_differ(now.database, p->server.database));
}

/* Marks the server of a new generation as unchecked. Of an earlier leader's verdict, it keeps STANDING_OTHER as
 * a bar, and STANDING_PRIMARY if no primary is known. */
static void take_generation(struct primary *p, struct agent_resource *ar, const struct wire_resource *r)
{
    ar->verdict = (struct server_verdict){
        .instance = ar->instance,
        .is_barred = r->standing == STANDING_OTHER || stays_barred(p, ar, r->server),
        .is_unsent = true,
        .was_primary = r->standing == STANDING_PRIMARY,
        .reported_ms = p->leader->now,
    };
    ar->server = (struct agent_server){.id = r->server, .generation = r->generation};
    ar->up = false;
    if (r->standing == STANDING_PRIMARY && p->server.run == 0 && ar->kind_matches) {
        p->server = r->server;
        p->is_inherited = true;
    }
}

static void take_resource(struct leader *ld, struct agent_resource *ar, const struct wire_resource *r)
{
    if (r->up == 0 || r->generation == 0 || r->server.run == 0) {
        ar->server.generation = 0;
        set_standing(ld, ar, STANDING_UNCHECKED);
        return;
    }
    if (r->generation != ar->server.generation)
        take_generation(primary_get(ld, ar->served), ar, r);
    ar->verdict.confirmed = (enum standing)r->standing;
    judge_all(ar->served->primary);
}

void primary_take_pull(struct leader *ld, struct known_agent *a, const struct wire_pull *m)
{
    for (size_t i = 0; i < m->n_resources; i++) {
        struct agent_resource *ar = resources_find_at_agent(a, m->resources[i].name);

        if (ar != NULL)
            take_resource(ld, ar, &m->resources[i]);
    }
}

static bool is_unconfirmed(const struct agent_resource *ar)
{
    return ar->server.generation != 0 &&
           (ar->server.standing != ar->verdict.confirmed || ar->verdict.is_unsent);
}

bool primary_verdicts_due(const struct known_agent *a)
{
    for (const struct agent_resource *ar = a->resources; ar != NULL; ar = ar->next) {
        if (ar->server.generation != 0 && ar->verdict.is_unsent)
            return true;
    }
    return false;
}

size_t primary_take_verdicts(struct known_agent *a, struct wire_standing out[RESOURCE_LIMIT])
{
    size_t n = 0;

    for (struct agent_resource *ar = a->resources; ar != NULL && n < RESOURCE_LIMIT; ar = ar->next) {
        if (is_unconfirmed(ar))
            out[n++] = (struct wire_standing){ar->server.generation, (uint8_t)ar->server.standing};
        ar->verdict.is_unsent = false;
    }
    return n;
}

uint64_t primary_doubted_ms(const struct leader *ld, const struct known_agent *a)
{
    const struct agent_resource *ar = a->resources; /* a service has only one */

    if (ar == NULL || ar->verdict.instance != a->instance || ar->verdict.doubted_ms == 0)
        return 0;
    return ld->now - ar->verdict.doubted_ms;
}

const struct agent_resource *primary_find_disagreeing(const struct leader *ld, const struct agent_resource *ar)
{
    if (ar->server.generation == 0)
        return NULL;
    for (const struct agent_resource *other = ar->served->agents; other != NULL; other = other->resource_next) {
        if (is_connected(ld, other) && other->up && !server_id_is_same(other->server.id, ar->server.id))
            return other;
    }
    return NULL;
}

const struct leader_part primary_part = {
    .tick = primary_tick,
};
