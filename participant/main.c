/* txagentd: the participant agent. Reads its settings, opens the agent, and runs the loop until SIGTERM or
 * SIGINT. Then it lets the open branches finish. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/daemon/conn_limit.h"
#include "libtx/shared/daemon/http.h"
#include "libtx/shared/daemon/own_name.h"
#include "libtx/shared/daemon/process.h"
#include "libtx/shared/db/kind.h"
#include "libtx/shared/net/address.h"
#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/conninfo.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/memory.h"
#include "libtx/shared/util/textfile.h"
#include "participant/agent/agent.h"
#include "participant/kinds.h"
#include "participant/metrics.h"

static struct {
    char *coordinators, *name, *listen, *advertise, *serve, *log_level, *identity, *keys, *statements;
    unsigned connections, idle_timeout_ms, statement_cache, max_connections, scan_interval_ms, weight,
        stop_timeout_ms;
    bool insecure;
    struct http_settings http;
} conf;

static struct {
    struct resource_config list[RESOURCE_LIMIT];
    size_t n;
} resources;

static void resource_release(struct resource_config *r)
{
    free((char *)(uintptr_t)r->name);
    free((char *)(uintptr_t)r->settings);
    *r = (struct resource_config){0};
}

/* Parses the value of --resource.NAME, which has the form "KIND SETTINGS". */
static int resource_parse(struct resource_config *r, const char *name, const char *value, struct tx_error *e)
{
    char kind[NAME_LIMIT + 1];
    size_t n;

    value += strspn(value, PAIR_BLANKS);
    n = strcspn(value, PAIR_BLANKS);
    snprintf(kind, sizeof kind, "%.*s", (int)n, value);
    /* If the kind is missing, this word may be anything, even a password. So the message doesn't show it. */
    if (!wire_name_valid(kind))
        return err_set(e, TX_EINVAL, "resource %s: its kind comes first; write KIND SETTINGS, with KIND %s",
                       name, rm_kinds());
    r->ops = rm_find(kind_normalize(kind));
    if (r->ops == NULL)
        return err_set(e, TX_EINVAL,
                       "resource %s: there is no kind \"%s\"; write --resource.%s=\"KIND SETTINGS\" with %s",
                       name, kind, name, rm_kinds());
    r->name = strdup(name);
    r->settings = strdup(value[n] == '\0' ? value + n : value + n + 1);
    return r->name != NULL && r->settings != NULL ? TX_OK : err_set(e, TX_ENOMEM, "no memory for settings");
}

/* Returns the entry in `resources` with this name, or a new one. Returns NULL and sets `e` if the name is
 * invalid or the list is full. */
static struct resource_config *resource_place(const char *name, struct tx_error *e)
{
    size_t i = 0;

    if (!wire_name_valid(name)) {
        err_set(e, TX_EINVAL, "\"%.*s\" is not a valid resource name; use 1 to %d of a-z A-Z 0-9 _ . -",
                secret_free_length(name), name, NAME_LIMIT);
        return NULL;
    }
    while (i < resources.n && strcmp(resources.list[i].name, name) != 0)
        i++;
    if (i == RESOURCE_LIMIT) {
        err_set(e, TX_EBUSY, "an agent serves %d resources at most", RESOURCE_LIMIT);
        return NULL;
    }
    if (i == resources.n)
        resources.n++;
    return &resources.list[i];
}

/* Parses --resource.NAME="KIND SETTINGS". If a name is given twice the last value wins, so a flag overrides the
 * file. */
static int resource_configure(void *target, const char *name, const char *value, struct tx_error *e)
{
    struct resource_config *r = resource_place(name, e);

    (void)target;
    if (r == NULL)
        return e->code;
    resource_release(r);
    return resource_parse(r, name, value, e);
}

static int resource_serve(const char *name, struct tx_error *e)
{
    struct resource_config *r = resource_place(name, e);

    if (r == NULL)
        return e->code;
    if (r->ops != NULL)
        return err_set(e, TX_EINVAL, "resource %s is in --serve and has a --resource.%s; leave one of them out",
                       name, name);
    if (r->name != NULL)
        return err_set(e, TX_EINVAL, "serve: names resource %s twice", name);
    r->name = strdup(name);
    return r->name != NULL ? TX_OK : err_set(e, TX_ENOMEM, "no memory for settings");
}

/* Takes --serve NAME[,NAME], with or without blanks around the names. Splits `list` in place. */
static int resources_serve(char *list, struct tx_error *e)
{
    int rc = *list != '\0' ? TX_OK : err_set(e, TX_EINVAL, "serve: names no resource");

    while (list != NULL && *list != '\0' && rc == TX_OK)
        rc = resource_serve(textfile_trim(strsep(&list, ",")), e);
    return rc;
}

static const struct conf_key txagentd_keys[] = {
    {.name = "coordinators",
     .type = CONF_STRING,
     .target = &conf.coordinators,
     .initial = "tcp://127.0.0.1:7401",
     .argument = "URL[,URL]",
     .help = "addresses of the coordinators, separated by commas"},
    {.name = "name",
     .type = CONF_STRING,
     .target = &conf.name,
     .argument = "NAME",
     .help = "this agent's name, unique in its group [HOST-PORT, or HOST-RESOURCE without a port]"},
    {.name = "listen",
     .type = CONF_STRING,
     .target = &conf.listen,
     .initial = "tcp://127.0.0.1:7501",
     .argument = "URL",
     .help = "address to listen on for applications' statements, or none for recovery only"},
    {.name = "advertise",
     .type = CONF_STRING,
     .target = &conf.advertise,
     .argument = "URL",
     .help = "address that applications use to reach this agent [same as listen]"},
    {.name = "identity",
     .type = CONF_STRING,
     .target = &conf.identity,
     .argument = "FILE",
     .help = "this agent's key file, from txadmin keygen; required unless insecure is set"},
    {.name = "keys",
     .type = CONF_STRING,
     .target = &conf.keys,
     .initial = SECURITY_KEYS_FILE,
     .argument = "FILE",
     .help = "file with the public keys of the trusted coordinators"},
    {.name = "insecure",
     .type = CONF_BOOL,
     .target = &conf.insecure,
     .initial = "false",
     .argument = "BOOL",
     .help = "turn off encryption and access control; for loopback and ipc:// addresses only"},
    {.name = "statements",
     .type = CONF_STRING,
     .target = &conf.statements,
     .initial = "any",
     .argument = "any|none|FILE",
     .help = "statements that applications may send: any, none, or those named in this file"},
    {.name = "resource.",
     .type = CONF_EACH,
     .target = &resources,
     .argument = "\"KIND SETTINGS\"",
     .help = "a database to serve as resource NAME; KIND is " KIND_DATABASE_CHOICE,
     .each = resource_configure},
    {.name = "serve",
     .type = CONF_STRING,
     .target = &conf.serve,
     .argument = "NAME[,NAME]",
     .help = "resources to serve that were defined with txadmin resource add, separated by commas"},
    {.name = "weight",
     .type = CONF_UINT,
     .target = &conf.weight,
     .initial = "1",
     .argument = "N",
     .help = "share of new work among the agents of a resource; 0 takes no remote branches",
     .max = WEIGHT_LIMIT},
    {.name = "connections",
     .type = CONF_UINT,
     .target = &conf.connections,
     .initial = "16",
     .argument = "N",
     .help = "limit on connections to each resource",
     .min = 4,
     .max = 256},
    {.name = "idle_timeout",
     .type = CONF_DURATION,
     .target = &conf.idle_timeout_ms,
     .initial = "0s",
     .argument = "TIME",
     .help = "close database connections that were not needed for this long; 0s keeps them open",
     .max = 86400000},
    {.name = "statement_cache",
     .type = CONF_UINT,
     .target = &conf.statement_cache,
     .initial = "0",
     .argument = "N",
     .help = "statements that each PostgreSQL connection keeps prepared; 0 turns the cache off",
     .max = 256},
    {.name = "max_connections",
     .type = CONF_UINT,
     .target = &conf.max_connections,
     .initial = "10000",
     .argument = "N",
     .help = "limit on incoming connections; the limit on open files may lower it",
     .min = 16,
     .max = 1000000},
    {.name = "scan_interval",
     .type = CONF_DURATION,
     .target = &conf.scan_interval_ms,
     .initial = "1s",
     .argument = "TIME",
     .help = "time between scans for branches in doubt; a backlog lengthens it to up to 5s",
     .min = 100,
     .max = 10000}, /* well below the 30 s after which the coordinator forgets a branch that no scan reports */
    {.name = "stop_timeout",
     .type = CONF_DURATION,
     .target = &conf.stop_timeout_ms,
     .initial = "10s",
     .argument = "TIME",
     .help = "time that open branches get to finish after SIGTERM or SIGINT",
     .max = 60000}, /* below the unit's TimeoutStopSec */
    HTTP_CONF_KEYS(conf.http),
    {.name = "log_level",
     .type = CONF_STRING,
     .target = &conf.log_level,
     .initial = "info",
     .argument = "LEVEL",
     .help = "detail of the log: error, warn, info or debug; audit lines are always written"},
    {.name = NULL},
};

/* Running the agent */

enum { RUN_DRAIN_TICK_MS = 20 };

struct run {
    struct agent agent;
    struct security security;
    struct allowlist allowlist;
    struct http *http; /* NULL unless http_listen is set */
    struct agent_metrics metrics;
    uv_signal_t term, interrupt;
    uv_timer_t drain;
    bool watching;
};

static void run_stopped(void *arg)
{
    struct run *run = arg;

    if (!run->watching)
        return;
    uv_close((uv_handle_t *)&run->term, NULL);
    uv_close((uv_handle_t *)&run->interrupt, NULL);
    uv_close((uv_handle_t *)&run->drain, NULL);
    connections_unwatch();
    if (run->http != NULL)
        agent_metrics_stop(&run->metrics);
    http_close(run->http);
}

static void run_stop(struct run *run)
{
    uv_timer_stop(&run->drain);
    agent_stop(&run->agent, run_stopped, run);
}

static void run_drain(uv_timer_t *timer)
{
    struct run *run = timer->data;

    if (drain_turn(&run->agent, conf.stop_timeout_ms))
        run_stop(run);
}

/* The first signal begins the drain, and the second one cuts it short. */
static void run_signal(uv_signal_t *handle, int number)
{
    struct run *run = handle->data;

    if (run->agent.closing)
        return;
    log_line(LOG_INFO, "stopping", "signal=%d", number);
    if (run->agent.stopping) {
        run_stop(run);
        return;
    }
    process_notify("STOPPING=1\nSTATUS=Finishes its open branches");
    agent_drain(&run->agent);
    uv_timer_start(&run->drain, run_drain, RUN_DRAIN_TICK_MS, RUN_DRAIN_TICK_MS);
}

static void run_ready(void)
{
    process_notify("READY=1\nSTATUS=Serves %zu resources", resources.n);
}

/* Makes up the agent's default name. It ends with the port where the agent listens, or else with its first
 * resource, so that two agents on the same host get different names. */
static int run_name(char name[NAME_LIMIT + 1], struct tx_error *e)
{
    const char *colon = strrchr(conf.listen, ':');
    const char *port = colon != NULL && colon[1] != '/' ? colon + 1 : NULL;
    const char *tail = port != NULL ? port : resources.list[0].name;
    char host[NAME_LIMIT + 1] = "";
    int room = NAME_LIMIT - 1 - (int)strlen(tail);

    if (gethostname(host, sizeof host - 1) != 0 && host[0] == '\0')
        return err_set(e, TX_EIO, "the host has no name; write --name NAME");
    snprintf(name, NAME_LIMIT + 1, "%.*s-%.*s", room < 1 ? 1 : room, host, NAME_LIMIT - 2, tail);
    return TX_OK;
}

static int run_options(struct agent_options *o, char name[NAME_LIMIT + 1], struct tx_error *e)
{
    const struct address address = {"listen", strcmp(conf.listen, "none") == 0 ? NULL : conf.listen,
                                    "advertise", conf.advertise};
    int level = log_level_parse(conf.log_level);

    if (level < 0)
        return err_set(e, TX_EINVAL, "invalid log_level \"%s\": use error, warn, info or debug",
                       conf.log_level);
    log_init("txagentd", (enum log_level)level);
    if (address_check(&address, e) != TX_OK)
        return e->code;
    if (conf.serve != NULL && resources_serve(conf.serve, e) != TX_OK)
        return e->code;
    if (resources.n == 0)
        return err_set(e, TX_EINVAL,
                       "no resource to serve; write --serve NAME if the registry defines it, or "
                       "--resource.NAME=\"KIND SETTINGS\" with KIND %s",
                       rm_kinds());
    if (conf.name == NULL && run_name(name, e) != TX_OK)
        return e->code;
    o->name = conf.name == NULL ? name : conf.name;
    if (!wire_name_valid(o->name))
        return err_set(e, TX_EINVAL,
                       "\"%s\" is not a valid agent name; use 1 to %d of a-z A-Z 0-9 _ . -; write --name NAME",
                       o->name, NAME_LIMIT);
    o->coordinators = conf.coordinators;
    o->listen = address.listen;
    o->advertise = address_advertised(&address);
    o->connections = conf.connections;
    o->idle_timeout_ms = conf.idle_timeout_ms;
    o->statement_cache = conf.statement_cache;
    o->scan_interval_ms = conf.scan_interval_ms;
    o->weight = conf.weight;
    o->is_spare = conf.weight == 0;
    o->n_resources = resources.n;
    o->resources = resources.list;
    o->find_kind = rm_find;
    o->kinds = rm_kinds;
    o->ready = run_ready;
    return TX_OK;
}

/* Loads the agent's key, and the statements that applications may execute. */
static int run_load(struct run *run, struct agent_options *o, struct tx_error *e)
{
    const struct security_options security = {
        .identity = conf.identity, .keys = conf.keys, .insecure = conf.insecure, .purpose = "txagentd"};
    int rc = security_open(&run->security, &security, e);

    if (rc == TX_OK)
        rc = allowlist_load(&run->allowlist, conf.statements, e);
    o->security = &run->security;
    o->allowlist = &run->allowlist;
    return rc;
}

static void run_begin(struct run *run, uv_loop_t *loop)
{
    process_warn_if_root("txagentd");
    process_notify("STATUS=Waits for a coordinator");
    connections_watch(loop);
    connections_exempt(http_socket(run->http));
    if (run->http != NULL)
        agent_metrics_start(&run->metrics, run->http, &run->agent);
    uv_signal_init(loop, &run->term);
    uv_signal_init(loop, &run->interrupt);
    uv_timer_init(loop, &run->drain);
    run->drain.data = run;
    run->term.data = run;
    run->interrupt.data = run;
    uv_signal_start(&run->term, run_signal, SIGTERM);
    uv_signal_start(&run->interrupt, run_signal, SIGINT);
    run->watching = true;
}

/* Enlarges libuv's thread pool, because each resource may block one thread in a DNS look-up. libuv uses at most
 * half of the pool for look-ups, and reads its size only from the environment. */
static void reserve_threads(size_t n_resources)
{
    char size[24];

    snprintf(size, sizeof size, "%zu", 4 + 2 * n_resources);
    setenv("UV_THREADPOOL_SIZE", size, 0);
}

static int run_loop(struct run *run, const struct agent_options *options, struct tx_error *e)
{
    uv_loop_t loop;
    int rc;

    reserve_threads(options->n_resources);
    uv_loop_init(&loop);
    rc = agent_open(&run->agent, &loop, options, e);
    if (rc == TX_OK)
        rc = http_open(&run->http, &loop, &conf.http, e);
    if (rc == TX_OK)
        run_begin(run, &loop);
    else
        agent_stop(&run->agent, run_stopped, run);
    uv_run(&loop, UV_RUN_DEFAULT);
    agent_release(&run->agent);
    uv_loop_close(&loop);
    return rc;
}

static int run_agent(struct tx_error *e)
{
    static struct run run; /* too large for the stack */
    char name[NAME_LIMIT + 1];
    struct agent_options options = {0};
    bool is_stopped = false;
    int rc = run_options(&options, name, e);

    if (rc == TX_OK)
        rc = process_harden(process_has_low_port(options.listen) || process_has_low_port(conf.http.listen), e);
    if (rc == TX_OK)
        rc = connections_limit(conf.max_connections, e);
    if (rc == TX_OK)
        rc = run_load(&run, &options, e);
    if (rc != TX_OK)
        return rc;
    if (!conf.insecure)
        rc = own_name_await("listen", options.listen, &conf.http, &is_stopped, e);
    if (rc == TX_OK && !is_stopped)
        rc = run_loop(&run, &options, e);
    allowlist_release(&run.allowlist);
    security_release(&run.security);
    if (rc == TX_OK)
        log_line(LOG_INFO, "stopped", "agent=%s", options.name);
    return rc;
}

int main(int argc, char **argv)
{
    struct tx_error e = {0};
    int rc;

    log_init("txagentd", LOG_INFO);
    signal(SIGPIPE, SIG_IGN);
    memory_reuse();
    rc = conf_load(txagentd_keys, "txagentd",
                   "Commits or rolls back prepared branches in the databases it serves. See txagentd(8).",
                   "/etc/assent/txagentd.conf", argc, argv, &e);
    if (rc == TX_OK)
        rc = run_agent(&e);
    if (rc != TX_OK)
        fprintf(stderr, "txagentd: %s\n", e.msg);
    for (size_t i = 0; i < resources.n; i++)
        resource_release(&resources.list[i]);
    conf_release(txagentd_keys);
    return rc == TX_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
