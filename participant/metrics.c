/* metrics: answers /metrics and /readyz from the agent's counters and the state of its resources. */
#include "participant/metrics.h"

#include <math.h>
#include <stdlib.h>
#include <time.h>

#include "libtx/shared/daemon/prometheus.h"
#include "libtx/shared/net/tls/config.h"

/* Returns why the agent is not ready, or NULL if it is. A resource that is down does not count, since the agent
 * still serves the others. */
static const char *agent_why_unready(const struct agent *a)
{
    if (a->stopping)
        return "This agent is stopping.\n";
    if (a->group == 0 || !coordinator_client_is_served(&a->coordinator))
        return "No leader serves this agent. See event=coordinator in its log.\n";
    return NULL;
}

static void agent_serve_readiness(void *arg, const struct http_request *request)
{
    const struct agent_metrics *m = arg;
    const char *why = agent_why_unready(m->agent);

    http_answer_text(request, why == NULL ? 200 : 503, why == NULL ? "ok\n" : why);
}

static void on_slots(void *arg, const char *text, const char *error)
{
    struct prepared_slots *slots = arg;
    char *rest;

    (void)error;
    *slots = (struct prepared_slots){.used = NAN, .limit = NAN};
    if (text == NULL)
        return;
    slots->used = (double)strtoul(text, &rest, 10);
    slots->limit = (double)strtoul(rest, NULL, 10);
}

static void ask_for_slots(const struct resource *r, struct prepared_slots *slots)
{
    if (slots->is_asking)
        return;
    if (r->up && r->ops->slots != NULL) {
        slots->is_asking = true;
        r->ops->slots(r->rm, on_slots, slots);
    } else {
        on_slots(slots, NULL, NULL);
    }
}

static void on_replicas(void *arg, const char *text, const char *error)
{
    struct replicas_verdict *verdict = arg;

    (void)error;
    *verdict = (struct replicas_verdict){.is_unsafe = NAN};
    if (text != NULL)
        verdict->is_unsafe = *text != '\0';
}

static void ask_for_replicas(const struct resource *r, struct replicas_verdict *verdict)
{
    if (verdict->is_asking)
        return;
    if (r->up && r->ops->check_replicas != NULL) {
        verdict->is_asking = true;
        r->ops->check_replicas(r->rm, on_replicas, verdict);
    } else {
        on_replicas(verdict, NULL, NULL);
    }
}

static void ask_resources(uv_timer_t *timer)
{
    struct agent_metrics *m = timer->data;

    for (size_t i = 0; i < m->agent->n_resources && !m->agent->closing; i++) {
        ask_for_slots(&m->agent->resources[i], &m->slots[i]);
        ask_for_replicas(&m->agent->resources[i], &m->replicas[i]);
    }
}

/* Writes the i-th resource's metric with the index `column`. Returns whether more metrics follow. */
static bool scrape_served_resource(struct scrape *s, const struct agent_metrics *m, size_t i, size_t column)
{
    const struct resource *r = &m->agent->resources[i];
    const struct prepared_slots *slots = &m->slots[i];
    const struct scrape_cell row[] = {
        {"assent_agent_resource_up", r->up && agent_why_unchecked(r) == NULL,
         "1 if this agent reaches the resource."},
        {"assent_agent_open_branches", (double)r->quota.n, "Branches that this agent is working on."},
        {"assent_phase_two_retries_total", (double)r->stats.retries,
         "Commits and rollbacks of prepared branches that failed and must be repeated."},
        {"assent_prepared_free_slots", r->up ? slots->limit - slots->used : NAN,
         "Transactions that the PostgreSQL server can still prepare."},
        {"assent_prepared_max_slots", r->up ? slots->limit : NAN, "The server's max_prepared_transactions."},
        {"assent_replicas_unsafe", r->up ? m->replicas[i].is_unsafe : NAN,
         "1 if a failover to a replica of the MariaDB or MySQL server could lose branches."},
    };

    scrape_resource(s, r->name, &row[column]);
    return column + 1 < sizeof row / sizeof *row;
}

static void scrape_served_resources(struct scrape *s, const struct agent_metrics *m)
{
    bool has_more = m->agent->n_resources > 0;

    for (size_t column = 0; has_more; column++) {
        for (size_t i = 0; i < m->agent->n_resources; i++)
            has_more = scrape_served_resource(s, m, i, column);
    }
}

static void scrape_last_errors(struct scrape *s, const struct agent *a)
{
    static const char *const kinds[FAULT_KINDS] = {[FAULT_OF_CONNECTION] = "connection",
                                                   [FAULT_OF_DEFINITION] = "definition",
                                                   [FAULT_OF_PHASE_TWO] = "phase_two"};

    scrape_family(s, "assent_resource_last_error_time_seconds",
                  "Unix time of the resource's last error of this kind. The agent's log has the text.");
    for (const struct resource *r = a->resources; r < a->resources + a->n_resources; r++) {
        for (int kind = 0; kind < FAULT_KINDS; kind++) {
            if (r->stats.failed_s[kind] != 0)
                scrape_sample(s, (double)r->stats.failed_s[kind], "resource=\"%s\",kind=\"%s\"", r->name,
                              kinds[kind]);
        }
    }
}

static void agent_serve_metrics(void *arg, const struct http_request *request)
{
    const struct agent_metrics *m = arg;
    const struct agent *a = m->agent;
    struct scrape s;

    scrape_begin(&s, "txagentd", m->started_s);
    scrape_certificate(&s, tls_config_get_expiry(agent_get_tls(a)));
    scrape_number(&s, "assent_agent_ready", agent_why_unready(a) == NULL, "1 if a leader serves this agent.");
    scrape_step(&s, "prepare", &a->stats.prepare);
    scrape_step(&s, "phase_two", &a->stats.phase_two);
    scrape_number(&s, "assent_agent_rollbacks_total", a->stats.rollbacks,
                  "Prepared branches that this agent has rolled back.");
    scrape_served_resources(&s, m);
    scrape_last_errors(&s, a);
    scrape_send(&s, request);
}

void agent_metrics_start(struct agent_metrics *m, struct http *http, struct agent *a)
{
    *m = (struct agent_metrics){.agent = a, .started_s = time(NULL)};
    for (size_t i = 0; i < RESOURCE_LIMIT; i++) {
        on_slots(&m->slots[i], NULL, NULL);
        on_replicas(&m->replicas[i], NULL, NULL);
    }
    uv_timer_init(a->loop, &m->timer);
    m->timer.data = m;
    uv_timer_start(&m->timer, ask_resources, a->options.scan_interval_ms, a->options.scan_interval_ms);
    http_route(http, "/metrics", agent_serve_metrics, m);
    http_route(http, "/readyz", agent_serve_readiness, m);
}

void agent_metrics_stop(struct agent_metrics *m)
{
    uv_close((uv_handle_t *)&m->timer, NULL);
}
