/* survey: tries the machines' ports, and asks each open one for its status. */
#include "coordinator/txadmin/restore/survey.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/group/members.h"
#include "coordinator/txadmin/output.h"

struct probe {
    char address[MACHINE_ADDRESS_SIZE];
    pthread_t thread;
    bool has_thread, is_open;
};

static void *run_probe(void *probe)
{
    struct probe *p = probe;

    p->is_open = members_is_open(p->address);
    return NULL;
}

/* Tries the ports in parallel, because each dead machine takes seconds. */
static void run_probes(struct probe *probes, size_t n)
{
    for (struct probe *p = probes; p < probes + n; p++)
        p->has_thread = pthread_create(&p->thread, NULL, run_probe, p) == 0;
    for (struct probe *p = probes; p < probes + n; p++) {
        if (p->has_thread)
            pthread_join(p->thread, NULL);
        else
            run_probe(p);
    }
}

void survey_add_address(struct survey *v, const char *address)
{
    struct address_list *list = &v->extras;

    for (size_t i = 0; i < list->n; i++) {
        if (strcmp(list->items[i], address) == 0)
            return;
    }
    if (list->n < COORDINATOR_LIMIT)
        snprintf(list->items[list->n++], sizeof *list->items, "%s", address);
}

bool sighting_has_same_log(const struct sighting *one, const struct sighting *other)
{
    return strcmp(json_text(json_member(one->status, "log"), "id"),
                  json_text(json_member(other->status, "log"), "id")) == 0;
}

uint64_t sighting_generation(const struct sighting *node)
{
    return number_of(json_member(node->status, "ledger"), "generation");
}

const cJSON *sighting_find_member(const struct sighting *node, const struct machine *one)
{
    const cJSON *member;

    cJSON_ArrayForEach(member, json_member(node->status, "nodes"))
    {
        if (machines_may_run(one->number, number_of(member, "node")))
            return member;
    }
    return NULL;
}

const struct sighting *survey_find(const struct survey *v, const struct machine *one)
{
    for (const struct sighting *node = v->nodes; node < v->nodes + v->n; node++) {
        if (node->machine == one)
            return node;
    }
    return NULL;
}

const struct sighting *survey_find_other(const struct survey *v, const struct machine *self)
{
    for (const struct sighting *node = v->nodes; node < v->nodes + v->n; node++) {
        if (node->machine != self)
            return node;
    }
    return NULL;
}

static bool is_known(const struct survey *v, const struct sighting *found)
{
    for (const struct sighting *node = v->nodes; node < v->nodes + v->n; node++) {
        if (number_of(node->status, "node") == number_of(found->status, "node") &&
            sighting_has_same_log(node, found))
            return true;
    }
    return false;
}

/* Finds the machine of a node at an extra address, and corrects that machine's address. */
static const struct machine *adopt_address(const struct survey *v, struct machines *m, uint64_t node_id,
                                           const char *address)
{
    for (struct machine *one = m->all; one < m->all + m->n; one++) {
        if (one != m->self && machines_may_run(one->number, node_id) && survey_find(v, one) == NULL) {
            snprintf(one->address, sizeof one->address, "%.*s", ADDRESS_LIMIT, address);
            return one;
        }
    }
    return NULL;
}

/* `one` is NULL for an extra address, which another program may have taken over. */
static int ask_node(struct survey *v, struct machines *m, const struct machine *one, const char *address,
                    const struct arguments *a, struct tx_error *e)
{
    struct sighting found = {.machine = one, .status = members_ask_status(a, address)};

    if (!json_is_true(found.status, "ok") && one != NULL) {
        err_set(e, TX_EREFUSED,
                "%s accepts connections, but gives no status. Correct that, or stop what listens there: %s",
                address, found.status != NULL ? json_text(found.status, "error") : complaint());
        cJSON_Delete(found.status);
        return e->code;
    }
    if (one != NULL)
        v->is_empty[one - m->all] = members_is_empty(found.status);
    if (!json_is_true(found.status, "ok") || members_is_empty(found.status) || is_known(v, &found)) {
        cJSON_Delete(found.status);
        return TX_OK;
    }
    if (one == NULL)
        found.machine = adopt_address(v, m, number_of(found.status, "node"), address);
    snprintf(found.name, sizeof found.name, "%.*s", ADDRESS_LIMIT,
             found.machine != NULL ? found.machine->host : address);
    v->nodes[v->n++] = found;
    return TX_OK;
}

int survey_take(struct survey *v, struct machines *m, const struct arguments *a, struct tx_error *e)
{
    struct probe probes[2 * MACHINE_LIMIT + COORDINATOR_LIMIT] = {0};
    size_t n_nodes = m->n + v->extras.n;
    struct probe *agents = probes + n_nodes;

    survey_release(v);
    for (size_t i = 0; i < n_nodes; i++)
        strcpy(probes[i].address, i < m->n ? m->all[i].address : v->extras.items[i - m->n]);
    for (size_t i = 0; i < m->n; i++)
        machines_format_address(&m->all[i], MACHINE_AGENT_PORT, agents[i].address);
    run_probes(probes, n_nodes + m->n);
    for (size_t i = 0; i < m->n; i++) {
        v->n_other_agents += agents[i].is_open && &m->all[i] != m->self;
        v->is_up[i] = agents[i].is_open || probes[i].is_open;
        v->is_empty[i] = false;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        if (probes[i].is_open && ask_node(v, m, i < m->n ? &m->all[i] : NULL, probes[i].address, a, e) != TX_OK)
            return e->code;
    }
    return TX_OK;
}

const struct sighting *survey_find_rival(const struct survey *v, const struct sighting *one)
{
    for (const struct sighting *node = v->nodes; node < v->nodes + v->n; node++) {
        if (members_knows_leader(node->status) && !sighting_has_same_log(one, node))
            return node;
    }
    return NULL;
}

int survey_find_leader(const struct survey *v, const struct sighting **leader, struct tx_error *e)
{
    const struct sighting *led = NULL;

    *leader = NULL;
    for (const struct sighting *node = v->nodes; node < v->nodes + v->n; node++) {
        const struct sighting *rival = survey_find_rival(v, node);

        if (!members_knows_leader(node->status))
            continue;
        if (rival != NULL)
            return err_set(e, TX_EREFUSED,
                           "%s and %s belong to two groups that both have a leader, and that can split each "
                           "other's transactions. Stop the nodes of one at once",
                           node->name, rival->name);
        led = node;
        if (strcmp(json_text(node->status, "role"), "leader") == 0)
            *leader = node;
    }
    if (led != NULL && *leader == NULL)
        return err_set(
            e, TX_EREFUSED,
            "%s has a leader at %s, which does not answer here. If that has only just died, try again",
            led->name, json_text(led->status, "leader"));
    return TX_OK;
}

void survey_release(struct survey *v)
{
    while (v->n > 0)
        cJSON_Delete(v->nodes[--v->n].status);
    v->n_other_agents = 0;
}
