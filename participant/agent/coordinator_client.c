/* coordinator_client: see coordinator_client.h. */
#include "participant/agent/coordinator_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/log.h"

/* Opens, replaces and closes the agent's connections, one for each coordinator that it knows. */

static uint64_t pull_now(const struct pull *p)
{
    return uv_now(p->options.loop);
}

static void line_poll_freed(uv_handle_t *handle)
{
    free(handle);
}

static void line_hang_up(struct pull_line *l)
{
    if (l->poll != NULL)
        uv_close((uv_handle_t *)l->poll, line_poll_freed);
    l->poll = NULL;
    channel_close(&l->channel);
}

static int line_dial(struct pull_line *l, struct tx_error *e)
{
    int rc =
        channel_dial(&l->channel, l->contact.address, MESSAGE_LIMIT, trusted_channel(&l->pull->trusted), e);

    if (rc != TX_OK)
        return rc;
    contact_dialled(&l->contact, channel_get_state(&l->channel), pull_now(l->pull));
    l->poll = malloc(sizeof *l->poll);
    if (l->poll == NULL || uv_poll_init(l->pull->options.loop, l->poll, channel_fd(&l->channel)) != 0) {
        free(l->poll);
        l->poll = NULL;
        channel_close(&l->channel);
        return err_set(e, TX_ENOMEM, "no memory for a connection to %s", l->contact.address);
    }
    l->poll->data = l;
    uv_poll_start(l->poll, UV_READABLE, l->pull->on_readable);
    return TX_OK;
}

/* Replaces the connection, so late answers on the old one are lost. If that fails, pull_sweep() retries. */
static void line_redial(struct pull_line *l)
{
    line_hang_up(l);
    (void)line_dial(l, NULL);
}

static int pull_add(struct pull *p, const char *address, bool is_configured, struct tx_error *e)
{
    struct pull_line *l = calloc(1, sizeof *l);
    int rc;

    if (l == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    l->pull = p;
    rc = contact_init(&l->contact, address, p->options.security, e);
    l->contact.is_configured = is_configured;
    if (rc == TX_OK)
        rc = line_dial(l, e);
    if (rc == TX_OK)
        p->lines[p->n_lines++] = l;
    else
        free(l);
    return rc;
}

/* Connects to the configured coordinators. Errors are those of pull_open(). */
static int pull_dial(struct pull *p, struct tx_error *e)
{
    struct address_list list;
    int rc = address_list_parse(&list, p->options.coordinators, e) == TX_OK ? TX_OK : TX_EINVAL;

    for (size_t i = 0; rc == TX_OK && i < list.n; i++)
        rc = pull_add(p, list.items[i], true, e);
    return rc;
}

/* Connects to an address learned from a coordinator, unless it is known already, the list is full, or
 * contact_init() refuses the address. */
static void pull_learn_address(struct pull *p, const char *address)
{
    for (size_t i = 0; i < p->n_lines; i++) {
        if (strcmp(p->lines[i]->contact.address, address) == 0)
            return;
    }
    if (p->n_lines < COORDINATOR_LIMIT)
        (void)pull_add(p, address, false, NULL);
}

/* Adopts the leader's list of coordinators and their keys. */
static void pull_learn(struct pull *p, const struct wire_nodes *nodes)
{
    bool key_dropped = trusted_learn(&p->trusted, nodes);

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];

        l->has_left = contact_has_left(&l->contact, nodes);
        if (key_dropped && l != p->leader)
            line_redial(l); /* the dropped key may be this coordinator's */
    }
    for (size_t i = 0; i < nodes->n; i++)
        pull_learn_address(p, nodes->addresses[i]);
}

/* Frees the connections to coordinators that have left the group. Do not call it while handling a message. */
static void pull_sweep(struct pull *p)
{
    size_t n = 0;

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];

        if (l->has_left && l != p->leader) {
            line_hang_up(l);
            free(l);
            continue;
        }
        if (l->poll == NULL)
            line_redial(l);
        p->lines[n++] = l;
    }
    p->n_lines = n;
}

/* Closes the connections but keeps their memory, because the caller may be handling a message from one. */
static void pull_hang_up(struct pull *p)
{
    for (size_t i = 0; i < p->n_lines; i++)
        line_hang_up(p->lines[i]);
    p->leader = NULL;
}

static void pull_free_lines(struct pull *p)
{
    for (size_t i = 0; i < p->n_lines; i++)
        free(p->lines[i]);
    p->n_lines = 0;
}

/* Reconnects to the coordinators that have been silent, or have named an unreachable leader, for too long. */
static void pull_redial_silent(struct pull *p)
{
    uint64_t now = pull_now(p);

    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];
        /* If a follower keeps naming a leader that the agent cannot reach, its answers don't count. The address
         * may be a load balancer's, which may choose the leader for a new connection. */
        uint64_t heard_ms = l->contact.is_configured && l->names_leader ? p->heard_ms : l->heard_ms;

        if (contact_redial_due(&l->contact, channel_get_state(&l->channel), heard_ms, COORDINATOR_REDIAL_MS,
                               now))
            line_redial(l);
    }
}

/* @MAIN PART */

enum {
    PULL_TICK_MS = 50,
    PULL_RENEW_MS = 250, /* longest pause between two PULLs; the leader soon notices that they are missing */
    /* Replaces PULL_RENEW_MS if the leader ignores struct wire_availability; it waits for 10 s at most. */
    PULL_RENEW_OLD_MS = 2000,
    PULL_WORKING_MS = 5000, /* the agent counts as busy for this long after its last work */
    PULL_ASK_MS = 200,      /* a busy agent probes a leader that is silent for this long */
    /* An idle agent probes a leader that is silent for this long; the leader writes once a second. */
    PULL_ASK_IDLE_MS = 1200,
    PULL_SLOW_LEADER_MS = 100, /* if the leader takes this long to answer a probe, the agent probes all nodes */
    PULL_SILENCE_MS = 2000,    /* the agent leaves a leader that is silent for this long */
    PULL_ALONE_MS = 8000,      /* replaces PULL_SILENCE_MS if there is no other coordinator */
    PULL_FIRST_PAUSE_MS = 5,   /* first pause in the search for a leader; doubles up to PULL_PAUSE_MS */
    PULL_PAUSE_MS = 40,
    PULL_LONG_PAUSE_MS = 500, /* the search's pause after PULL_LONG_MS without a leader */
    PULL_LONG_MS = 3000,
    PULL_WHY = 192,      /* limit of the text that says why one coordinator does not lead */
    PULL_NONE_MS = 2000, /* time without a leader before the agent logs it; longer than an election */
    PULL_REQUEST_MASK = 0x7fffffff,
    PULL_REQUEST_WINDOW = 1 << 16, /* far more requests than the agent leaves unanswered */
};

/* sending */

/* Handles a PULL that the leader refused as malformed. The leader would refuse the same one again, so the agent
 * retries at once only if the next one will differ. */
static void pull_refused(struct pull *p, const char *why)
{
    if (p->options.refused(p->options.arg, p->n_reports, why))
        pull_wake(p);
}

/* Sends a message to one coordinator. Returns TX_EBUSY if the channel is not connected or busy, or an error of
 * wire_encode(). */
static int pull_send_message(struct pull *p, struct pull_line *l, const struct wire_message *m)
{
    int rc;

    buf_reset(&p->out);
    if (l->poll == NULL)
        return TX_EBUSY;
    rc = wire_encode_in(l->contact.version, m, &p->out);
    if (rc != TX_OK)
        return rc;
    p->request = (p->request + 1) & PULL_REQUEST_MASK;
    return channel_send(&l->channel, p->request, p->out.data, p->out.len);
}

static void pull_send(struct pull *p)
{
    struct wire_message m = {.type = WIRE_PULL};
    int rc;

    m.pull.number = p->number + 1;
    m.pull.availability.renew_ms = PULL_RENEW_MS;
    p->options.fill(p->options.arg, &m.pull);
    p->n_reports = m.pull.n_reports;
    rc = pull_send_message(p, p->leader, &m);
    if (rc == TX_ETOOBIG)
        pull_refused(p, "too long for a message");
    if (rc != TX_OK) {
        p->due = true;
        return;
    }
    p->number++;
    p->pull_request = p->request;
    p->due = false;
    p->sent_ms = pull_now(p);
    p->options.sent(p->options.arg, &m.pull);
}

static void pull_ask(struct pull *p, struct pull_line *l)
{
    struct wire_message m = {.type = WIRE_LOCATE};

    m.locate.resource = p->options.probe;
    (void)pull_send_message(p, l, &m);
}

static void pull_ask_others(struct pull *p)
{
    for (size_t i = 0; i < p->n_lines; i++) {
        if (p->lines[i] != p->leader)
            pull_ask(p, p->lines[i]);
    }
}

static void pull_turn(uv_prepare_t *handle)
{
    struct pull *p = handle->data;

    if (p->due && p->leader != NULL)
        pull_send(p);
}

void pull_wake(struct pull *p)
{
    p->due = true;
}

bool pull_connected(const struct pull *p)
{
    return p->leader != NULL;
}

bool pull_reports_availability(const struct pull *p)
{
    return p->leader != NULL && (p->leader->contact.version == 0 || p->leader->contact.version >= 9);
}

/* Does not require a recent WORK message: an idle leader sends an empty one from time to time, but before
 * version 9 every PULL postpones it. */
bool pull_is_served(const struct pull *p)
{
    return pull_connected(p) && !p->is_foreign && pull_now(p) >= p->refused_until_ms;
}

/* looking for the leader */

/* Logs once that there is no leader, after more time than an election takes. The line gives each coordinator's
 * state, so the operator can distinguish an agent that is cut off from a group without a majority. */
static void pull_log_none(struct pull *p)
{
    char list[COORDINATOR_LIMIT * (ADDRESS_LIMIT + PULL_WHY + 8)] = "";
    uint64_t now = pull_now(p);
    size_t n = 0;

    if (p->none_logged || now - p->heard_ms < PULL_NONE_MS)
        return;
    for (size_t i = 0; i < p->n_lines; i++) {
        struct pull_line *l = p->lines[i];
        const char *why = *channel_why(&l->channel) != '\0'       ? channel_why(&l->channel)
                          : !channel_ready(&l->channel)           ? "the connection is lost"
                          : now - l->heard_ms >= PULL_NONE_MS / 2 ? "no answer"
                                                                  : l->said;

        n += (size_t)snprintf(list + n, sizeof list - n, "%s%s (%.*s)", i > 0 ? ", " : "", l->contact.address,
                              PULL_WHY, why);
    }
    log_line(LOG_WARN, "coordinator", "state=none error=\"%s\"", list);
    p->none_logged = true;
}

static void pull_search(uv_timer_t *timer)
{
    struct pull *p = timer->data;
    bool long_ago = pull_now(p) - p->heard_ms >= PULL_LONG_MS;

    if (p->leader != NULL)
        return;
    pull_log_none(p);
    pull_redial_silent(p);
    pull_ask_others(p);
    uv_timer_start(&p->search, pull_search, long_ago ? PULL_LONG_PAUSE_MS : p->pause_ms, 0);
    p->pause_ms = p->pause_ms * 2 < PULL_PAUSE_MS ? p->pause_ms * 2 : PULL_PAUSE_MS;
}

/* Starts to search for the leader. Asks at once and again soon, because another coordinator may be about to
 * lead. */
static void pull_begin_search(struct pull *p)
{
    p->pause_ms = PULL_FIRST_PAUSE_MS;
    uv_timer_start(&p->search, pull_search, 0, 0);
}

/* Stops following the current leader, and reconnects to that coordinator. */
static void pull_give_up(struct pull *p, const char *why)
{
    struct pull_line *l = p->leader;

    if (!p->lost_logged)
        log_line(LOG_WARN, "coordinator", "state=lost address=%s error=\"%s\"", l->contact.address, why);
    p->lost_logged = true;
    snprintf(p->reason, sizeof p->reason, "%s", why);
    p->leader = NULL;
    line_redial(l);
}

static void pull_follow(struct pull *p, struct pull_line *l)
{
    p->leader = l;
    p->lost_logged = p->none_logged = false;
    p->heard_ms = p->ready_ms = p->worked_ms = pull_now(p);
    p->sent_ms = p->asked_ms = 0;
    p->due = true;
    log_line(LOG_INFO, "coordinator", "state=connected address=%s", l->contact.address);
    p->options.met(p->options.arg);
}

static bool pull_leader_is_slow(const struct pull *p)
{
    return p->asked_ms > p->heard_ms && pull_now(p) - p->asked_ms >= PULL_SLOW_LEADER_MS;
}

/* Handles coordinator `l`'s claim to lead. The agent ignores the claim while its present leader still answers,
 * because a deposed leader may not have noticed the election yet. */
static void pull_leads(struct pull *p, struct pull_line *l)
{
    if (l == p->leader || (p->leader != NULL && !pull_leader_is_slow(p)))
        return;
    if (p->leader != NULL)
        pull_give_up(p, "no answer, and another coordinator leads");
    pull_follow(p, l);
}

/* receiving */

static void pull_not_leader(struct pull *p, struct pull_line *l, const struct wire_error *error)
{
    snprintf(l->said, sizeof l->said, "%s", error->leader != NULL ? "does not lead" : "knows of no leader");
    l->names_leader = error->leader != NULL;
    if (l->names_leader)
        pull_learn_address(p, error->leader);
    if (l != p->leader)
        return;
    pull_give_up(p, error->text);
    pull_begin_search(p);
}

static void pull_error(struct pull *p, struct pull_line *l, const struct wire_error *error, uint32_t request)
{
    if (error->code == TX_ENOTFOUND || error->code == TX_EUNREACHABLE) {
        pull_leads(p, l); /* only a leader answers WIRE_LOCATE with these errors */
    } else if (error->code == TX_ENOTLEADER) {
        pull_not_leader(p, l, error);
    } else if (l == p->leader) {
        if (strcmp(p->reason, error->text) != 0)
            log_line(LOG_WARN, "coordinator", "state=refuses address=%s error=\"%s\"", l->contact.address,
                     error->text);
        snprintf(p->reason, sizeof p->reason, "%s", error->text);
        p->refused_until_ms = pull_now(p) + PULL_RENEW_OLD_MS + PULL_SILENCE_MS;
        if (error->code == TX_EPROTO && request == p->pull_request)
            pull_refused(p, error->text);
    }
}

/* Whether the message says that the request's protocol version is too new for the coordinator. If so, the agent
 * asks again soon, in a version that the coordinator speaks. */
static bool line_is_older(struct pull_line *l, const struct channel_message *in)
{
    uint8_t version = wire_wants_older(l->contact.version, in->data, in->len);

    if (version == 0)
        return false;
    if (version < wire_supported_versions().oldest) {
        snprintf(l->said, sizeof l->said, "its protocol version %d is too old: upgrade it first", version);
    } else {
        l->contact.version = version;
        l->last_too_new = l->pull->request;
    }
    pull_wake(l->pull);
    return true;
}

/* Whether this request left before the agent learned the coordinator's version. Request numbers wrap. */
static bool line_was_too_new(const struct pull_line *l, uint32_t request)
{
    return l->contact.version != 0 && ((l->last_too_new - request) & PULL_REQUEST_MASK) < PULL_REQUEST_WINDOW;
}

static void pull_message(struct pull_line *l, const struct channel_message *in)
{
    struct pull *p = l->pull;
    struct wire_message m;
    struct tx_error e;

    if (line_is_older(l, in)) {
        l->heard_ms = pull_now(p);
        return;
    }
    if (wire_decode(&m, in->data, in->len, p->scratch, &e) != TX_OK) {
        log_line(LOG_WARN, "refused", "from=%s error=\"%s\"", l->contact.address, e.msg);
        return;
    }
    l->heard_ms = pull_now(p);
    if (l == p->leader)
        p->heard_ms = l->heard_ms;
    if (m.type == WIRE_ERROR) {
        if (m.error.code != TX_EPROTO || !line_was_too_new(l, in->id))
            pull_error(p, l, &m.error, in->id);
    } else if (m.type == WIRE_WORK && l == p->leader) {
        p->trusted.group = p->trusted.group == 0 ? m.work.group : p->trusted.group;
        p->is_foreign = m.work.group != p->trusted.group;
        pull_learn(p, &m.work.nodes);
        if (m.work.n_items > 0)
            p->worked_ms = pull_now(p);
        p->options.work(p->options.arg, &m.work);
    } else if (m.type == WIRE_LOCATED) {
        pull_leads(p, l);
    }
}

/* Logs once that the agent and this coordinator don't trust each other, until a handshake succeeds. */
static void line_log_refusal(struct pull_line *l, bool refused)
{
    if (refused && !l->refusal_logged)
        log_line(LOG_WARN, "coordinator", "state=refused address=%s error=\"%s\"", l->contact.address,
                 channel_why(&l->channel));
    l->refusal_logged = refused;
}

/* Checks whether the connection has just opened, and if so uses it at once. The leader gets a PULL, since it
 * may have forgotten the last one. If there is no leader, the agent asks this coordinator whether it leads. */
static void line_check_opened(struct pull_line *l)
{
    struct channel_state state = channel_get_state(&l->channel);
    bool opened = contact_observe(&l->contact, state);

    if (state.open || state.refused)
        line_log_refusal(l, !state.open);
    if (!opened)
        return;
    if (l == l->pull->leader)
        pull_wake(l->pull);
    else if (l->pull->leader == NULL)
        pull_ask(l->pull, l);
}

static void line_readable(uv_poll_t *handle, int status, int events)
{
    struct pull_line *l = handle->data;
    struct channel_message in;

    (void)status;
    (void)events;
    while (l->poll == handle && channel_receive(&l->channel, &in) == 1) {
        pull_message(l, &in);
        channel_release(&in);
    }
    if (l->poll == handle)
        line_check_opened(l);
}

/* keeping the connection to the leader */

/* Returns why the agent must leave its leader, or NULL. While a large message is on its way nothing else can
 * arrive, so that doesn't count as silence. */
static const char *pull_lost(struct pull *p, uint64_t now)
{
    if (channel_get_state(&p->leader->channel).moving)
        p->heard_ms = now;
    if (channel_ready(&p->leader->channel))
        p->ready_ms = now;
    else if (now - p->ready_ms >= PULL_TICK_MS)
        return "the connection is lost";
    if (now - p->heard_ms >= (p->n_lines > 1 ? PULL_SILENCE_MS : PULL_ALONE_MS))
        return "no answer";
    return NULL;
}

/* A leader that refuses the PULLs gains nothing from frequent ones. */
static uint64_t pull_renew_ms(const struct pull *p)
{
    return pull_reports_availability(p) && pull_is_served(p) ? PULL_RENEW_MS : PULL_RENEW_OLD_MS;
}

static void pull_tick(uv_timer_t *timer)
{
    struct pull *p = timer->data;
    uint64_t now = pull_now(p), ask_ms;
    const char *why;

    pull_sweep(p);
    for (size_t i = 0; i < p->n_lines; i++) {
        channel_keep(&p->lines[i]->channel);
        line_check_opened(p->lines[i]);
    }
    if (p->leader == NULL)
        return;
    why = pull_lost(p, now);
    if (why != NULL) {
        pull_give_up(p, why);
        pull_begin_search(p);
        return;
    }
    ask_ms = now - p->worked_ms < PULL_WORKING_MS ? PULL_ASK_MS : PULL_ASK_IDLE_MS;
    if (pull_leader_is_slow(p))
        pull_ask_others(p);
    else if (now - p->heard_ms >= ask_ms && p->asked_ms <= p->heard_ms) {
        p->asked_ms = now;
        pull_ask(p, p->leader);
    }
    if (now + PULL_TICK_MS / 2 - p->sent_ms >= pull_renew_ms(p) || p->due)
        pull_send(p);
}

/* opening and closing */

int pull_open(struct pull *p, const struct pull_options *options, struct tx_error *e)
{
    int rc;

    memset(p, 0, sizeof *p);
    p->options = *options;
    buf_init(&p->out);
    trusted_init(&p->trusted, options->security);
    p->on_readable = line_readable;
    rc = pull_dial(p, e);
    if (rc == TX_OK)
        p->scratch = malloc(sizeof *p->scratch);
    if (rc == TX_OK && p->scratch == NULL)
        rc = err_set(e, TX_ENOMEM, "no memory for messages");
    if (rc != TX_OK) {
        pull_hang_up(p);
        pull_free_lines(p);
        return err_wrap(e, rc, "coordinators");
    }
    uv_timer_init(options->loop, &p->tick);
    uv_timer_init(options->loop, &p->search);
    uv_prepare_init(options->loop, &p->turn);
    p->tick.data = p->search.data = p->turn.data = p;
    p->heard_ms = pull_now(p);
    uv_timer_start(&p->tick, pull_tick, PULL_TICK_MS, PULL_TICK_MS);
    uv_prepare_start(&p->turn, pull_turn);
    pull_begin_search(p);
    return TX_OK;
}

void pull_close(struct pull *p)
{
    if (p->scratch == NULL)
        return;
    pull_hang_up(p);
    uv_close((uv_handle_t *)&p->tick, NULL);
    uv_close((uv_handle_t *)&p->search, NULL);
    uv_close((uv_handle_t *)&p->turn, NULL);
}

void pull_release(struct pull *p)
{
    pull_free_lines(p);
    buf_release(&p->out);
    free(p->scratch);
}
