/* test_http: the access control and the limits of a daemon's HTTP endpoint. */
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "libtx/shared/daemon/http.h"
#include "tests/lib/kits/kit.h"
#include "tests/lib/world/monitored.h"

#define BEARER "Authorization: Bearer " MONITORED_TOKEN "\r\n"
#define LOCAL " HTTP/1.1\r\nHost: localhost\r\n"

static struct world *world;
static struct monitored node;

/* max_connections is below the endpoint's own limit, and must not apply to it. */
FIXTURE(open_group)
{
    world = world_new(&(struct world_options){.name = "http", .fail = kit_fail});
    monitored_init(&node, world);
    node.process = world_coordinator_new(
        world, "coordinator",
        WORLD_ARGS(MONITORED_FLAGS(&node), "--http_hosts=tx1.example", "--max_connections=16"));
    world_process_start_ready(node.process, NULL);
}

static void assert_answer(const struct monitored *m, const char *head, const char *part)
{
    static char request[4 * HTTP_REQUEST_LIMIT];
    const char *answer;

    snprintf(request, sizeof request, "%sConnection: close\r\n\r\n", head);
    answer = monitored_receive(m, monitored_send(m, request));
    if (strstr(answer, part) == NULL)
        fail_msg("%.200s got no \"%s\", but: %s", head, part, answer);
}

SUITE(.open = open_group);

TEST(test_answers_and_refusals)
{
    static const char *const cases[][2] = {
        {"GET /healthz" LOCAL BEARER, " 200 OK"},
        {"HEAD /readyz?verbose" LOCAL BEARER, " 200 OK"},
        {"GET /metrics" LOCAL BEARER, "text/plain; version=0.0.4"},
        {"GET /metrics" LOCAL "Authorization: Basic bWU6MDEyMzQ1Njc4OWFiY2RlZi10b2tlbg==\r\n", " 200 OK"},
        {"GET /metrics" LOCAL "Authorization: Basic bWU6d3Jvbmc=\r\n", " 401 "},
        {"GET /metrics" LOCAL "Authorization: Basic !\r\n", " 401 "},
        {"GET /metrics" LOCAL "Authorization: Bearer " MONITORED_TOKEN "x\r\n", " 401 "},
        {"GET /metrics" LOCAL, " 401 "},
        {"GET /healthz HTTP/1.1\r\nHost: 10.244.0.7:7480\r\n", " 200 OK"},
        {"HEAD /readyz HTTP/1.1\r\nHost: [fd00::7]:7480\r\n", " 200 OK"},
        {"GET /healthz HTTP/1.1\r\nHost: other.example\r\n", " 421 "},
        {"POST /healthz" LOCAL, " 405 "},
        {"GET /healthz/../metrics" LOCAL, " 401 "},
        {"GET /leaderz" LOCAL, " 401 "},
        {"GET /healthz" LOCAL BEARER "\r\nGET /metrics" LOCAL, "ok\nHTTP/1.1 401 "},
        {"GET /" LOCAL, "WWW-Authenticate: Basic"},
        {"GET /api/status" LOCAL, " 401 "},
        {"GET /api/status" LOCAL BEARER, " 200 OK"},
        {"GET /healthz HTTP/1.1\r\nHost: tx1.example:80\r\n" BEARER, " 200 OK"},
        {"GET /healthz HTTP/1.1\r\nHost: other.example\r\n" BEARER, " 421 "},
        {"GET /healthz HTTP/1.0\r\nHost: other.example\r\n" BEARER, " 421 "},
        {"GET /healthz HTTP/1.0\r\n" BEARER, " 200 OK"},
        {"POST /metrics" LOCAL BEARER, " 405 "},
        {"GET /metrics" LOCAL BEARER "Content-Length: 1000000000\r\n", " 413 "},
        {"GET /metrics" LOCAL BEARER "Transfer-Encoding: chunked\r\n", " 413 "},
        {"GET /metrics/more" LOCAL BEARER, " 404 "},
        {"GET /healthz" LOCAL BEARER "\r\nGET /second" LOCAL BEARER, "ok\nHTTP/1.1 404 "},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_answer(&node, cases[i][0], cases[i][1]);
}

TEST(test_large_requests)
{
    static char head[2 * HTTP_REQUEST_LIMIT];

    snprintf(head, sizeof head, "GET /%0*d" LOCAL BEARER, HTTP_PATH_LIMIT, 0);
    assert_answer(&node, head, " 414 ");
    snprintf(head, sizeof head, "GET /healthz" LOCAL BEARER "Cookie: %0*d\r\n\r\n", HTTP_REQUEST_LIMIT, 0);
    assert_null(strstr(monitored_receive(&node, monitored_send(&node, head)), " 200 OK"));
}

static void restart_node(void)
{
    assert_int_equal(world_process_stop(node.process), 0);
    world_process_start_ready(node.process, NULL);
}

static bool trickle_is_ended(void *arg)
{
    const int *fd = arg;

    world_sleep_ms(200);
    return send(*fd, "x", 1, MSG_NOSIGNAL) < 0;
}

TEST(test_slow_callers_are_limited_and_ended)
{
    int fds[HTTP_PER_ADDRESS_LIMIT];

    restart_node();
    for (int i = 0; i < HTTP_PER_ADDRESS_LIMIT; i++)
        fds[i] = monitored_send(&node, "GET /healthz" LOCAL BEARER "\r\nGET /healthz" LOCAL "Cookie: ");
    assert_string_equal(monitored_get(&node, "/healthz"), "");
    assert_int_equal(world_group_leader(world, 1), 1);
    assert_true(world_wait(KIT_SETTLE_MS + HTTP_TIMEOUT_MS, trickle_is_ended, &fds[0]));
    close(fds[0]);
    for (int i = 1; i < HTTP_PER_ADDRESS_LIMIT; i++)
        assert_non_null(strstr(monitored_receive(&node, fds[i]), " 200 OK"));
    monitored_await(&node, "/healthz", " 200 OK");
}

TEST(test_stops_while_requests_wait)
{
    struct pollfd fds[HTTP_PER_ADDRESS_LIMIT];

    for (int i = 0; i < HTTP_PER_ADDRESS_LIMIT; i++)
        fds[i] = (struct pollfd){monitored_send(&node, "GET /metrics" LOCAL BEARER "\r\n"), POLLIN, 0};
    assert_true(poll(fds, HTTP_PER_ADDRESS_LIMIT, KIT_SETTLE_MS) > 0);
    restart_node();
    for (int i = 0; i < HTTP_PER_ADDRESS_LIMIT; i++)
        close(fds[i].fd);
}

static void close_endpoint(struct http *http, uv_loop_t *loop)
{
    http_close(http);
    uv_run(loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(loop), 0);
}

/* Leaves all requests unanswered until /last comes. Their late answers must not reach that one. */
static void serve_only_last(void *arg, const struct http_request *request)
{
    if (strcmp(request->rest, "last") != 0)
        return;
    for (uint64_t request_id = 1; request_id < request->id; request_id++)
        http_answer_text(&(struct http_request){.http = request->http, .id = request_id}, 200, "late");
    http_answer_text(request, 200, "last");
    uv_stop(arg);
}

/* Without the limit, /last would be served at once, and no request would time out. */
TEST(test_a_full_endpoint_recovers_when_requests_time_out)
{
    int fds[HTTP_CONNECTION_LIMIT + 1], timeouts = 0;
    struct monitored m;
    struct tx_error e;
    struct http *http;
    uv_loop_t loop;

    monitored_init(&m, world);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(http_open(&http, &loop, &(struct http_settings){.listen = m.listen}, &e), TX_OK);
    http_route(http, "/*", serve_only_last, &loop);
    for (unsigned i = 0; i <= HTTP_CONNECTION_LIMIT; i++) {
        m.source = i / HTTP_PER_ADDRESS_LIMIT;
        fds[i] = monitored_send(&m, i < HTTP_CONNECTION_LIMIT ? "GET / HTTP/1.0\r\n\r\n"
                                                              : "GET /last HTTP/1.0\r\n\r\n");
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_non_null(strstr(monitored_receive(&m, fds[HTTP_CONNECTION_LIMIT]), "\r\n\r\nlast"));
    for (int i = 0; i < HTTP_CONNECTION_LIMIT; i++)
        timeouts += strstr(monitored_receive(&m, fds[i]), " 504 ") != NULL;
    assert_true(timeouts > 0);
    close_endpoint(http, &loop);
}

TEST(test_a_port_in_use)
{
    struct world_process *daemons[] = {
        world_coordinator_new(world, "second", WORLD_ARGS(MONITORED_FLAGS(&node))),
        world_agent_new(world, "agent", NULL, 0, WORLD_ARGS(MONITORED_FLAGS(&node), "--serve=bank_a")),
    };

    for (int i = 0; i < 2; i++) {
        world_process_start(daemons[i], NULL);
        assert_int_equal(world_process_wait(daemons[i], KIT_SETTLE_MS), 1);
        assert_true(world_process_logged(daemons[i], "http_listen: cannot listen on 127.0.0.1:"));
    }
}

/* Starts a node that belongs to no group. */
static struct world_process *start_waiting_node(unsigned id, const char *const *flags)
{
    struct world_process *p = world_node_new(world, id, false, flags);

    world_process_start(p, NULL);
    world_process_await(p, "event=waiting", KIT_SETTLE_MS);
    return p;
}

TEST(test_a_waiting_node_without_a_token)
{
    struct monitored m;

    monitored_init(&m, world);
    m.process = start_waiting_node(2, WORLD_ARGS("--http_listen", m.listen));
    assert_answer(&m, "GET /healthz" LOCAL, " 200 OK");
    assert_answer(&m, "GET /readyz" LOCAL, "not a member");
    assert_answer(&m, "GET /metrics" LOCAL, "\nassent_ready 0\n");
    assert_answer(&m, "GET /metrics HTTP/1.1\r\nHost: other.example\r\n", " 421 ");
    assert_answer(&m, "GET /" LOCAL, "Set http_token_file");
    assert_answer(&m, "GET /api/status" LOCAL, " 403 ");
    assert_answer(&m, "GET /%61pi/status" LOCAL BEARER, " 403 ");
}

TEST(test_only_the_token_reveals_why_a_node_is_not_ready)
{
    struct monitored m;

    monitored_init(&m, world);
    m.process = start_waiting_node(3, WORLD_ARGS(MONITORED_FLAGS(&m)));
    assert_answer(&m, "GET /readyz" LOCAL, " 503 ");
    assert_answer(&m, "GET /readyz" LOCAL, "\r\n\r\nunavailable\n");
    assert_answer(&m, "GET /readyz" LOCAL "Authorization: Bearer wrong\r\n", "\r\n\r\nunavailable\n");
    assert_answer(&m, "GET /readyz" LOCAL BEARER, "not a member");
    assert_answer(&m, "GET /readyz" LOCAL BEARER "\r\nGET /readyz" LOCAL, "\r\n\r\nunavailable\n");
    assert_int_equal(world_process_stop(m.process), 0);
}

static void serve_counted(void *arg, const struct http_request *request)
{
    ++*(unsigned *)arg;
    http_answer_text(request, 200, "ok\n");
}

/* The requests ask to keep their connections, which would let strangers occupy the endpoint for good. */
TEST(test_probes_share_an_answer_and_keep_no_connection)
{
    struct pollfd fds[HTTP_PER_ADDRESS_LIMIT - 1];
    const int n = sizeof fds / sizeof *fds;
    unsigned calls = 0;
    struct monitored m;
    struct tx_error e;
    struct http *http;
    uv_loop_t loop;

    monitored_init(&m, world);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(
        http_open(&http, &loop, &(struct http_settings){.listen = m.listen, .token_file = m.token_file}, &e),
        TX_OK);
    http_route(http, "/readyz", serve_counted, &calls);
    for (int i = 0; i < n; i++)
        fds[i] = (struct pollfd){monitored_send(&m, "GET /readyz" LOCAL "\r\n"), POLLIN, 0};
    assert_answer(&m, "GET /metrics" LOCAL, " 401 "); /* needs no loop, and comes after the probes */
    while (poll(fds, (nfds_t)n, 1) < n)
        uv_run(&loop, UV_RUN_NOWAIT);
    for (int i = 0; i < n; i++) {
        const char *answer = monitored_receive(&m, fds[i].fd);

        assert_true(strstr(answer, " 200 OK") != NULL && strstr(answer, "Connection: close") != NULL);
    }
    assert_in_range(calls, 1, n - 1);
    close_endpoint(http, &loop);
}
