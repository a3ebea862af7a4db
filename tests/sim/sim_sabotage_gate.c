/* sim_sabotage_gate: breaks the rules that keep work on the right server. See sim_sabotage.c. */

#include <stdlib.h>

#include "coordinator/leader/recovery/position.h"
#include "coordinator/leader/recovery/primary.h"
#include "participant/rm/gate.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_give_up.h"

/* the agent */

bool __real_rm_gate_is_open(const struct rm_gate *g);
bool __wrap_rm_gate_is_open(const struct rm_gate *g);

bool __wrap_rm_gate_is_open(const struct rm_gate *g)
{
    return __real_rm_gate_is_open(g) || (sim_options.sabotage == SABOTAGE_GATE_OPEN && g->generation != 0 &&
                                         g->standing == STANDING_UNCHECKED);
}

bool __real_rm_gate_note_server(struct rm_gate *g, struct server_id server);
bool __wrap_rm_gate_note_server(struct rm_gate *g, struct server_id server);

bool __wrap_rm_gate_note_server(struct rm_gate *g, struct server_id server)
{
    if (sim_options.sabotage == SABOTAGE_DATABASE_IGNORED)
        server.database = 0;
    return __real_rm_gate_note_server(g, server) && sim_options.sabotage != SABOTAGE_RECONNECT_UNSEEN;
}

bool __real_rm_gate_take_verdict(struct rm_gate *g, uint64_t generation, enum standing standing);
bool __wrap_rm_gate_take_verdict(struct rm_gate *g, uint64_t generation, enum standing standing);

bool __wrap_rm_gate_take_verdict(struct rm_gate *g, uint64_t generation, enum standing standing)
{
    if (sim_options.sabotage == SABOTAGE_OLD_VERDICT_COUNTS)
        generation = g->generation;
    return __real_rm_gate_take_verdict(g, generation, standing);
}

const char *__real_rm_gate_refusal(const struct rm_gate *g, uint64_t waited_ms);
const char *__wrap_rm_gate_refusal(const struct rm_gate *g, uint64_t waited_ms);

const char *__wrap_rm_gate_refusal(const struct rm_gate *g, uint64_t waited_ms)
{
    if (sim_options.sabotage == SABOTAGE_BEHIND_SETTLES && waited_ms == 0)
        return NULL;
    return __real_rm_gate_refusal(g, waited_ms);
}

/* the leader */

size_t __real_tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task *items);
size_t __wrap_tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task *items);

size_t __wrap_tasks_take(struct leader *ld, const struct known_agent *a, struct wire_task *items)
{
    size_t n = __real_tasks_take(ld, a, items);

    for (size_t i = 0; i < n; i++)
        sim_give_up_check_task(ld, &items[i]);
    for (size_t i = 0; i < n && sim_options.sabotage == SABOTAGE_ROLLBACK_SURVIVES; i++) {
        if (items[i].kind == TASK_ROLLBACK)
            items[i].generation = 0;
    }
    return n;
}

bool __real_position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                                 struct position_answer *out);
bool __wrap_position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                                 struct position_answer *out);

bool __wrap_position_read_answer(const struct leader *ld, const struct agent_resource *from, const cJSON *json,
                                 struct position_answer *out)
{
    bool is_read = __real_position_read_answer(ld, from, json, out);

    if (is_read) /* a simulated position begins with the number of failovers */
        out->timeline = (uint32_t)strtoul(out->position, NULL, 10) + 1;
    if (sim_options.sabotage == SABOTAGE_BEHIND_BEGINS && !from->up)
        out->lacks = NULL;
    if (sim_options.sabotage == SABOTAGE_STANDBY_UNCHECKED && from->server.standing == STANDING_OTHER)
        out->lacks = NULL;
    return is_read;
}

/* Makes the leader forget that it has refused a server, or overlook that another agent reaches the primary. */
static void break_verdicts(const struct agent_resource *of)
{
    for (struct agent_resource *ar = of->served->agents; ar != NULL; ar = ar->resource_next) {
        if (sim_options.sabotage == SABOTAGE_BAR_FORGOTTEN && ar->server.standing == STANDING_OTHER) {
            ar->verdict = (struct server_verdict){0};
        }
        if (sim_options.sabotage == SABOTAGE_SECOND_SERVER && ar->server.standing == STANDING_PRIMARY &&
            !server_id_is_same(ar->server.id, of->server.id))
            ar->server.generation = 0;
    }
}

void __real_primary_take_pull(struct leader *ld, struct known_agent *a, const struct wire_pull *m);
void __wrap_primary_take_pull(struct leader *ld, struct known_agent *a, const struct wire_pull *m);

void __wrap_primary_take_pull(struct leader *ld, struct known_agent *a, const struct wire_pull *m)
{
    __real_primary_take_pull(ld, a, m);
    if (a->resources != NULL)
        break_verdicts(a->resources);
}
