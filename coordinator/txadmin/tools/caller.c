/* caller: sends one question to the coordinator group. It finds the leader, and repeats the question until
 * somebody answers. See txadmin.h.
 *
 * The group may receive a question twice. Every verb of the coordinator allows that.
 */
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/tools/txadmin.h"
#include "libtx/calls/peers/peers.h"
#include "libtx/shared/contact/contact.h"
#include "libtx/shared/util/json.h"
#include "libtx/shared/util/utf8.h"
#include "libtx/shared/wire/wire.h"

enum {
    CONNECT_MS = 1000, /* the wait for a connection, before txadmin tries the next node */
    AHEAD_MS = 100,    /* replaces CONNECT_MS if another node is already connected */
    ANSWER_MS = 5000,  /* the wait for an answer; the leader itself may wait 3 s for agents */
    PAUSE_MS = 20,     /* pause between two attempts to send */
    KEEP_MS = 100,     /* interval between checks of the connection while txadmin awaits an answer */
    PROBE_MS = 1000,   /* interval between probes of a node whose answer may take minutes */
    AGAIN_MS = 200,    /* pause before repeating a question that was temporarily refused */
};

struct asked_node {
    struct channel channel;
    bool dialed;
    bool outside;   /* this node is not part of any group */
    bool refused;   /* one side does not trust the other's key */
    bool has_early; /* `early` has an answer that came before the present request was sent */
    struct channel_message early;
    char said[TEXT_LIMIT + 1]; /* how the last attempt at this node ended; "": none yet */
};

struct asking {
    const struct channel_security *security; /* NULL: clear text */
    struct address_list addresses;
    struct asked_node nodes[COORDINATOR_LIMIT]; /* in the order of `addresses` */
    size_t current;
    uint64_t deadline;
    uint32_t id; /* number of the newest request */
    bool connected;
    bool leaderless; /* a node has reported that the group has no leader */
    /* The question changes the group's nodes or pauses commits, which may take long. So txadmin waits for its
     * answer until the deadline, as long as the node answers other questions. */
    bool patient;
    struct buf request, probe;
    int code; /* enum tx_err: why the question failed */
};

/* How an attempt ended. */
enum attempt { ATTEMPT_ANSWERED, ATTEMPT_NEXT, ATTEMPT_AGAIN, ATTEMPT_FAILED };

static int caller_dial(struct asking *c, size_t i, struct tx_error *e)
{
    struct asked_node *node = &c->nodes[i];
    int rc = TX_OK;

    if (!node->dialed)
        rc = channel_dial(&node->channel, c->addresses.items[i], MESSAGE_LIMIT, c->security, e);
    node->dialed = rc == TX_OK;
    return rc;
}

/* Connects to all nodes at once, so that the next one is ready when the first fails. */
static int caller_dial_all(struct asking *c, const char *coordinators)
{
    struct tx_error e;
    int rc = address_list_parse(&c->addresses, coordinators, &e);

    for (size_t i = 0; rc == TX_OK && i < c->addresses.n; i++)
        rc = caller_dial(c, i, &e);
    if (rc != TX_OK)
        complain("%s", e.msg);
    return rc;
}

static void caller_hang_up(struct asking *c)
{
    for (size_t i = 0; i < c->addresses.n; i++) {
        if (c->nodes[i].has_early)
            channel_release(&c->nodes[i].early);
        if (c->nodes[i].dialed)
            channel_close(&c->nodes[i].channel);
    }
}

/* One attempt */

/* Continues the handshake. Keeps an answer that arrives meanwhile. */
static void attempt_wait(struct asked_node *node)
{
    struct pollfd p = {.fd = channel_fd(&node->channel), .events = POLLIN};
    struct channel_message in;

    poll(&p, 1, PAUSE_MS);
    while (channel_receive(&node->channel, &in) == 1) {
        if (node->has_early)
            channel_release(&node->early);
        node->early = in;
        node->has_early = true;
    }
}

/* Returns whether either side has refused the other's key, and records the reason. */
static bool check_refusal(struct asking *c, struct asked_node *node)
{
    const char *why = channel_why(&node->channel);

    node->refused = *why != '\0';
    if (!node->refused)
        return false;
    snprintf(node->said, sizeof node->said, "%s", why);
    c->connected = true;
    return true;
}

/* Whether another node is connected that may be able to answer. */
static bool another_is_ready(struct asking *c, const struct asked_node *node)
{
    for (size_t i = 0; i < c->addresses.n; i++) {
        struct asked_node *other = &c->nodes[i];

        if (other != node && other->dialed && !other->outside && channel_ready(&other->channel))
            return true;
    }
    return false;
}

static bool attempt_send(struct asking *c, struct asked_node *node, const struct buf *request)
{
    uint64_t begun = call_now_ms(), until = begun + CONNECT_MS;

    c->id = (c->id + 1) & 0x7fffffff;
    if (until > c->deadline)
        until = c->deadline;
    while (channel_send(&node->channel, c->id, request->data, request->len) != TX_OK) {
        if (call_now_ms() >= until || (call_now_ms() >= begun + AHEAD_MS && another_is_ready(c, node)))
            return false;
        attempt_wait(node);
        if (check_refusal(c, node))
            return false;
    }
    c->connected = true;
    return true;
}

static bool next_message(struct asked_node *node, struct channel_message *in)
{
    if (!node->has_early)
        return channel_receive(&node->channel, in) == 1;
    *in = node->early;
    node->has_early = false;
    return true;
}

/* Waits up to `ms` for an answer to either of two requests. */
static bool receive_either(struct asking *c, struct asked_node *node, const uint32_t ids[2], uint64_t ms,
                           struct channel_message *in)
{
    uint64_t until = call_now_ms() + ms, now;
    struct pollfd p = {.fd = channel_fd(&node->channel), .events = POLLIN};

    if (until > c->deadline)
        until = c->deadline;
    for (;;) {
        while (next_message(node, in)) {
            if (in->id == ids[0] || in->id == ids[1])
                return true;
            channel_release(in);
        }
        now = call_now_ms();
        if (now >= until || check_refusal(c, node))
            return false;
        channel_keep(&node->channel);
        poll(&p, 1, until - now < KEEP_MS ? (int)(until - now) : KEEP_MS);
    }
}

/* Waits for an answer that may take minutes. Meanwhile it keeps asking the node a short question, the probe. If
 * the probe stays unanswered, the node hangs or is gone; then another node may lead by now, and this returns
 * false. */
static bool receive_patiently(struct asking *c, struct asked_node *node, uint32_t asked,
                              struct channel_message *in)
{
    const uint32_t only[2] = {asked, asked};

    while (call_now_ms() < c->deadline) {
        uint32_t ids[2] = {asked, 0};

        if (!attempt_send(c, node, &c->probe))
            return false;
        ids[1] = c->id;
        if (!receive_either(c, node, ids, ANSWER_MS, in))
            return false;
        if (in->id == asked)
            return true;
        channel_release(in);
        if (receive_either(c, node, only, PROBE_MS, in))
            return true;
    }
    return false;
}

/* Waits for the answer to the newest request. */
static bool attempt_receive(struct asking *c, struct asked_node *node, struct channel_message *in)
{
    const uint32_t ids[2] = {c->id, c->id};

    if (c->patient)
        return receive_patiently(c, node, c->id, in);
    return receive_either(c, node, ids, ANSWER_MS, in);
}

/* Writes, for example, "tcp://a:7401: cannot be reached; tcp://b:7401: node 2 has no leader: …". */
static void list_attempts(const struct asking *c, char *text, size_t size)
{
    size_t at = 0;

    *text = '\0';
    for (size_t i = 0; i < c->addresses.n && at < size; i++) {
        const struct asked_node *n = &c->nodes[i];

        at += (size_t)snprintf(text + at, size - at, "%s%s: %s", i > 0 ? "; " : "", c->addresses.items[i],
                               *n->said != '\0' ? n->said : "not asked");
    }
}

static bool is_outside(const struct asked_node *n)
{
    return n->outside;
}

static bool is_refused(const struct asked_node *n)
{
    return n->refused;
}

static bool all_nodes(const struct asking *c, bool (*is)(const struct asked_node *n))
{
    for (size_t i = 0; i < c->addresses.n; i++) {
        if (!is(&c->nodes[i]))
            return false;
    }
    return true;
}

/* Continues with the next node. If every known node is useless, prints their answers and fails with `code`. */
static enum attempt next_unless_all(struct asking *c, bool (*is_useless)(const struct asked_node *n), int code)
{
    char attempts[4 * TEXT_LIMIT];

    if (!all_nodes(c, is_useless))
        return ATTEMPT_NEXT;
    list_attempts(c, attempts, sizeof attempts);
    complain("%s", attempts);
    c->code = code;
    return ATTEMPT_FAILED;
}

static enum attempt take_error(struct asking *c, const struct wire_error *error)
{
    struct asked_node *node = &c->nodes[c->current];
    int leader;

    snprintf(node->said, sizeof node->said, "%s", error->text);
    switch (error->code) {
    case TX_ENOTLEADER:
        leader = error->leader != NULL ? address_list_add(&c->addresses, error->leader) : -1;
        c->leaderless = c->leaderless || error->leader == NULL;
        if (leader < 0 || (size_t)leader == c->current)
            return ATTEMPT_NEXT;
        c->current = (size_t)leader;
        return ATTEMPT_AGAIN;
    case TX_EREFUSED:
        node->outside = true;
        return next_unless_all(c, is_outside, TX_EREFUSED);
    case TX_EBUSY:
        return ATTEMPT_AGAIN;
    default:
        c->code = error->code;
        complain("%s", error->text);
        return ATTEMPT_FAILED;
    }
}

/* Takes the answer of a node outside of any group only if all known nodes are outside. Otherwise continues with
 * the next node. */
static enum attempt take_outside(struct asking *c, cJSON **answer)
{
    struct asked_node *node = &c->nodes[c->current];

    node->outside = true;
    snprintf(node->said, sizeof node->said, "%s", json_text(*answer, "outside"));
    if (all_nodes(c, is_outside))
        return ATTEMPT_ANSWERED;
    cJSON_Delete(*answer);
    *answer = NULL;
    return ATTEMPT_NEXT;
}

static enum attempt downgrade_request(struct asking *c, uint8_t version, struct wire_scratch *scratch)
{
    const char *address = c->addresses.items[c->current];
    struct tx_error e;

    if (wire_rewrite(&c->request, version, address, scratch, &e) == TX_OK &&
        wire_rewrite(&c->probe, version, address, scratch, &e) == TX_OK)
        return ATTEMPT_AGAIN;
    complain("%s", e.msg);
    return ATTEMPT_FAILED;
}

static enum attempt take_reply(struct asking *c, const struct channel_message *in, cJSON **answer)
{
    static struct wire_scratch wire_scratch;
    uint8_t older = wire_wants_older(wire_version_of(c->request.data, c->request.len), in->data, in->len);
    struct wire_message m;
    struct tx_error e;

    if (older != 0)
        return downgrade_request(c, older, &wire_scratch);
    if (wire_decode(&m, in->data, in->len, &wire_scratch, &e) != TX_OK) {
        complain("%s sent an invalid answer: %s", c->addresses.items[c->current], e.msg);
        return ATTEMPT_FAILED;
    }
    if (m.type == WIRE_ERROR)
        return take_error(c, &m.error);
    *answer = m.type == WIRE_ADMIN_REPLY ? json_parse(m.admin.json) : NULL;
    if (*answer != NULL)
        return *json_text(*answer, "outside") != '\0' ? take_outside(c, answer) : ATTEMPT_ANSWERED;
    complain("%s sent an invalid answer", c->addresses.items[c->current]);
    return ATTEMPT_FAILED;
}

static enum attempt caller_attempt(struct asking *c, cJSON **answer)
{
    struct asked_node *node = &c->nodes[c->current];
    struct channel_message in;
    enum attempt result;
    struct tx_error e;
    bool sent;

    /* Another node may just have named this one as the leader, so there may be no connection yet. */
    if (caller_dial(c, c->current, &e) != TX_OK) {
        complain("%s", e.msg);
        return ATTEMPT_FAILED;
    }
    sent = attempt_send(c, node, &c->request);
    if (!sent || !attempt_receive(c, node, &in)) {
        if (node->refused)
            return next_unless_all(c, is_refused, TX_EDENIED);
        snprintf(node->said, sizeof node->said, "%s", sent ? "no answer" : "cannot be reached");
        return ATTEMPT_NEXT;
    }
    result = take_reply(c, &in, answer);
    channel_release(&in);
    return result;
}

/* A question */

static enum exit_status caller_give_up(const struct asking *c, const struct arguments *a)
{
    char attempts[4 * TEXT_LIMIT];

    list_attempts(c, attempts, sizeof attempts);
    if (c->connected)
        complain("no leading coordinator answered within %s%s: %s", age_text(a->timeout_ms),
                 c->leaderless ? ", for want of a majority" : "", attempts);
    else
        complain("no coordinator can be reached at %s within %s; is txcoordd running?", a->coordinators,
                 age_text(a->timeout_ms));
    return EXIT_SILENCE;
}

static enum exit_status caller_run(struct asking *c, const struct arguments *a, cJSON **answer)
{
    while (call_now_ms() < c->deadline) {
        switch (caller_attempt(c, answer)) {
        case ATTEMPT_ANSWERED:
            return EXIT_DONE;
        case ATTEMPT_FAILED:
            return c->code == TX_EDENIED ? EXIT_DENIED : EXIT_REFUSED;
        case ATTEMPT_NEXT:
            c->current = (c->current + 1) % c->addresses.n;
            break;
        case ATTEMPT_AGAIN:
            break;
        }
        if (c->connected)
            poll(NULL, 0, AGAIN_MS);
    }
    return caller_give_up(c, a);
}

static int caller_encode(cJSON *question, struct buf *request)
{
    char *text = cJSON_PrintUnformatted(question);
    struct wire_message m = {.type = WIRE_ADMIN, .admin = {.json = text}};
    int rc = text != NULL ? wire_encode(&m, request) : TX_ENOMEM;

    if (rc != TX_OK)
        complain("%s", tx_strerror(rc));
    cJSON_free(text);
    cJSON_Delete(question);
    return rc;
}

void caller_print_failure(int code)
{
    cJSON *answer = cJSON_CreateObject();

    cJSON_AddFalseToObject(answer, "ok");
    cJSON_AddNumberToObject(answer, "code", code);
    cJSON_AddStringToObject(answer, "error", complaint());
    (void)caller_print_answer(answer);
}

/* Sends a question and returns its answer, which may be {"ok": false, …}. */
static enum exit_status caller_exchange(const struct arguments *a, cJSON *question, cJSON **answer)
{
    static struct asking c;
    enum exit_status status;

    memset(&c, 0, sizeof c);
    *answer = NULL;
    buf_init(&c.request);
    buf_init(&c.probe);
    c.code = TX_EPROTO;
    c.deadline = call_now_ms() + a->timeout_ms;
    /* Start at another number than the previous question of this process, so that a late answer to that one is
     * not mistaken for an answer to this one. */
    c.id = (uint32_t)call_now_ms() & 0x7fffffff;
    c.patient =
        strncmp(json_text(question, "verb"), "node_", 5) == 0 || cJSON_HasObjectItem(question, "max_pause_ms");
    if (caller_encode(question, &c.request) != TX_OK ||
        caller_encode(caller_question("nodes"), &c.probe) != TX_OK)
        status = EXIT_REFUSED;
    else if (credentials_open(a, &c.security) != EXIT_DONE || caller_dial_all(&c, a->coordinators) != TX_OK)
        status = EXIT_USAGE;
    else
        status = caller_run(&c, a, answer);
    caller_hang_up(&c);
    buf_release(&c.request);
    buf_release(&c.probe);
    if (status == EXIT_SILENCE)
        c.code = TX_EUNREACHABLE;
    else if (status == EXIT_USAGE)
        c.code = TX_EINVAL;
    if (status != EXIT_DONE && a->json)
        caller_print_failure(c.code);
    return status;
}

static void complain_of_answer(const cJSON *answer)
{
    const cJSON *p;

    cJSON_ArrayForEach(p, cJSON_GetObjectItem(answer, "problems"))
    {
        complain("%s: %s", json_text(p, "resource"), json_text(p, "problem"));
    }
    if (strstr(json_text(answer, "error"), "verb that this coordinator knows") != NULL)
        complain("the coordinator is too old for this command; upgrade it");
    else
        complain("%s", json_text(answer, "error"));
}

enum exit_status caller_ask(const struct arguments *a, cJSON *question, cJSON **answer)
{
    enum exit_status status = caller_exchange(a, question, answer);

    if (!a->json)
        clean_texts(*answer);
    if (status != EXIT_DONE || json_is_true(*answer, "ok"))
        return status;
    if (a->json) {
        status = caller_print_answer(*answer);
    } else {
        complain_of_answer(*answer);
        cJSON_Delete(*answer);
        status = EXIT_REFUSED;
    }
    *answer = NULL;
    return status;
}

enum exit_status caller_print_answer(cJSON *answer)
{
    char *text = cJSON_Print(answer);
    enum exit_status status = json_is_true(answer, "ok") ? EXIT_DONE : EXIT_REFUSED;

    if (text != NULL)
        utf8_repair(text);
    puts(text != NULL ? text : "{}");
    /* The verb doctor must return the same exit status with and without --json. */
    if (status == EXIT_DONE && number_of(answer, "errors") > 0)
        status = EXIT_FINDINGS;
    cJSON_free(text);
    cJSON_Delete(answer);
    return status;
}

enum exit_status caller_print(const struct arguments *a, cJSON *question)
{
    cJSON *answer;
    enum exit_status status = caller_ask(a, question, &answer);

    return status == EXIT_DONE ? caller_print_answer(answer) : status;
}

enum exit_status caller_print_act(const struct arguments *a, cJSON *answer, const char *done)
{
    if (a->json)
        return caller_print_answer(answer);
    printf("%s\n", done);
    if (*json_text(answer, "note") != '\0')
        printf("%s\n", json_text(answer, "note"));
    cJSON_Delete(answer);
    return EXIT_DONE;
}

enum exit_status caller_act(const struct arguments *a, cJSON *question, const char *done)
{
    cJSON *answer;
    enum exit_status status = caller_ask(a, question, &answer);

    return status == EXIT_DONE ? caller_print_act(a, answer, done) : status;
}

cJSON *caller_question(const char *verb)
{
    cJSON *question = cJSON_CreateObject();

    cJSON_AddStringToObject(question, "verb", verb);
    return question;
}
