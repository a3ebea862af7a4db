/* http: checks HTTP requests in libmicrohttpd's thread, and passes them to the routes on the daemon's loop.
 * Only this file knows libmicrohttpd. */
#include "libtx/shared/daemon/http.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <microhttpd.h>
#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>

#include "libtx/shared/daemon/http_tls.h"
#include "libtx/shared/util/secret_file.h"
#include "libtx/shared/util/textfile.h"

enum {
    HTTP_SWEEP_MS = 1000,
    /* To leave the loop time for commits, each request is followed by a pause of this multiple of its duration,
     * within the bounds below. */
    HTTP_PAUSE_FACTOR = 9,
    HTTP_PAUSE_MIN_MS = 2,
    HTTP_PAUSE_MAX_MS = 100,
};

/* Where the HTTP endpoint listens, and who may use it. */

#define TOKEN_REMEDY "make one with: (umask 077; openssl rand -hex 32 > FILE)"

static bool is_made_of(const char *text, const char *punctuation)
{
    while (*text != '\0' && (isalnum((unsigned char)*text) || strchr(punctuation, *text) != NULL))
        text++;
    return *text == '\0';
}

/* Parses a numeric address or `localhost`, of `n` bytes. `port` begins with its colon. */
static bool parse_literal(union socket_address *out, const char *host, size_t n, const char *port)
{
    struct endpoint p;
    char url[96];

    if (snprintf(url, sizeof url, "tcp://%.*s%s", (int)n, host, port) >= (int)sizeof url ||
        !endpoint_parse(&p, url) || p.n == 0 || p.interface[0] != '\0')
        return false;
    *out = p.found[0];
    return true;
}

/* Parses http_listen, with or without an http://, https:// or tcp:// prefix. */
static bool parse_listen(union socket_address *out, const char *text)
{
    static const char any[] = "0.0.0.0";

    if (strncmp(text, "http://", 7) == 0 || strncmp(text, "https://", 8) == 0 ||
        strncmp(text, "tcp://", 6) == 0)
        text = strchr(text, '/') + 2;
    if (strncmp(text, "*:", 2) == 0)
        return parse_literal(out, any, strlen(any), text + 1);
    return parse_literal(out, text, strlen(text), "");
}

/* Reads a line of the token file. RFC 6750, 2.1 defines the valid characters. Errors never quote the line,
 * because it is secret. */
static int take_token(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct http_guard *g = arg;
    const char *token = textfile_trim(line);
    size_t n = strlen(token);

    (void)number;
    if (n == 0)
        return TX_OK;
    if (g->has_token)
        return err_set(e, TX_EINVAL, "the file must contain only the token, on one line");
    if (n < HTTP_TOKEN_MIN || n > HTTP_TOKEN_LIMIT || !is_made_of(token, "-._~+/="))
        return err_set(e, TX_EINVAL, "a token has %d to %d of a-z A-Z 0-9 - . _ ~ + / =; " TOKEN_REMEDY,
                       HTTP_TOKEN_MIN, HTTP_TOKEN_LIMIT);
    crypto_hash_sha256(g->token_hash, (const uint8_t *)token, n);
    g->has_token = true;
    return TX_OK;
}

static int read_token(struct http_guard *g, const char *path, struct tx_error *e)
{
    int rc = secret_file_each_line(path, take_token, g, e);

    if (rc == TX_OK && !g->has_token)
        return err_set(e, TX_EINVAL, "%s contains no token; " TOKEN_REMEDY, path);
    return rc;
}

int http_guard_load(struct http_guard *g, const struct http_settings *settings, struct tx_error *e)
{
    *g = (struct http_guard){.hosts = settings->hosts != NULL ? settings->hosts : ""};
    if (!parse_listen(&g->address, settings->listen))
        return err_set(e, TX_EINVAL,
                       "http_listen: \"%s\" is not an IP address with a port; write 127.0.0.1:PORT, "
                       "[::1]:PORT, or *:PORT for all IPv4 addresses",
                       settings->listen);
    if ((settings->tls_cert == NULL) != (settings->tls_key == NULL))
        return err_set(e, TX_EINVAL, "http_tls_cert and http_tls_key: set both for HTTPS, or neither");
    if (settings->tls_cert == NULL && strncmp(settings->listen, "https://", 8) == 0)
        return err_set(e, TX_EINVAL, "http_listen: %s requires http_tls_cert and http_tls_key",
                       settings->listen);
    if (!is_made_of(g->hosts, "-._, "))
        return err_set(e, TX_EINVAL,
                       "http_hosts: \"%s\": write host names separated by commas, without ports or wildcards",
                       g->hosts);
    g->has_public_metrics = settings->public_metrics;
    g->has_page = settings->has_page;
    g->has_remote_page = settings->tls_cert != NULL || settings->insecure_page;
    if (settings->token_file != NULL && read_token(g, settings->token_file, e) != TX_OK)
        return err_wrap(e, e->code, "http_token_file");
    if (!g->has_token && !socket_address_is_loopback(&g->address))
        return err_set(
            e, TX_EREFUSED,
            "http_listen: %s is not a loopback address, so it requires http_token_file; " TOKEN_REMEDY,
            settings->listen);
    return TX_OK;
}

static bool list_has_host(const char *list, const char *host, size_t n)
{
    for (list += strspn(list, ", "); *list != '\0'; list += strspn(list, ", ")) {
        if (strcspn(list, ", ") == n && strncasecmp(list, host, n) == 0)
            return true;
        list += strcspn(list, ", ");
    }
    return false;
}

bool http_guard_knows_host(const struct http_guard *g, const char *header)
{
    const char *colon = strrchr(header, ':');
    bool has_port = colon != NULL && colon[1 + strspn(colon + 1, "0123456789")] == '\0';
    size_t n = has_port ? (size_t)(colon - header) : strlen(header);
    union socket_address ignored;

    return parse_literal(&ignored, header, n, ":80") || list_has_host(g->hosts, header, n);
}

/* A socket on [::] sees an IPv4 caller as ::ffff:A.B.C.D. */
static bool is_local_caller(const union socket_address *a)
{
    if (a->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&a->in6.sin6_addr))
        return a->in6.sin6_addr.s6_addr[12] == IN_LOOPBACKNET;
    return socket_address_is_loopback(a);
}

const char *http_guard_page_refusal(const struct http_guard *g, const char *path,
                                    const union socket_address *caller)
{
    if (!g->has_page || (strcmp(path, "/") != 0 && strncmp(path, "/api/", 5) != 0))
        return NULL;
    if (!g->has_token)
        return "The status page needs a token. Set http_token_file, and restart txcoordd; " TOKEN_REMEDY "\n";
    if (!g->has_remote_page && !is_local_caller(caller))
        return "The status page is not sent to other machines in clear text. Forward the port with ssh -L or "
               "kubectl port-forward, or set http_tls_cert and http_tls_key.\n";
    return NULL;
}

bool http_guard_admits(const struct http_guard *g, const char *token)
{
    uint8_t hash[sizeof g->token_hash];

    if (!g->has_token || token == NULL)
        return !g->has_token;
    crypto_hash_sha256(hash, (const uint8_t *)token, strlen(token));
    return sodium_memcmp(hash, g->token_hash, sizeof hash) == 0;
}

/* Connections and routes */

enum visit_state {
    VISIT_FREE,
    VISIT_OPEN,     /* libmicrohttpd is reading a request or writing an answer */
    VISIT_QUEUED,   /* suspended; its request waits for the loop */
    VISIT_ROUTED,   /* suspended; a route has its request */
    VISIT_ANSWERED, /* resumed; libmicrohttpd has not taken `response` yet */
};

/* The state of one HTTP connection. */
struct http_visit {
    enum visit_state state;
    struct MHD_Connection *connection;
    int fd;
    struct http_credentials *credentials; /* NULL without TLS */
    /* When the connection times out. libmicrohttpd's own timeout restarts with every byte, so it would never
     * end a very slow request. */
    uint64_t deadline_ms;
    uint64_t id;
    char path[HTTP_PATH_LIMIT + 1];
    bool is_anonymous; /* the request is a probe without the token */
    unsigned status;
    struct MHD_Response *response;
};

struct http_path {
    const char *path;
    http_route_cb serve;
    void *arg;
};

struct http {
    struct http_guard guard;
    struct MHD_Daemon *daemon;
    struct http_tls *tls; /* NULL: plain HTTP. While `daemon` runs, only its thread uses this */
    int fd, open_handles;
    uv_async_t wake;
    uv_timer_t pause, sweep;
    struct http_path routes[HTTP_ROUTE_LIMIT];
    size_t n_routes;
    pthread_mutex_t lock; /* guards the fields below; never held while a socket is read or written */
    bool is_closing;
    uint64_t last_request_id;
    struct http_visit visits[HTTP_CONNECTION_LIMIT];
};

static void visit_enter(struct http_visit *v, enum visit_state state)
{
    v->state = state;
    v->deadline_ms = uv_hrtime() / 1000000 + HTTP_TIMEOUT_MS;
}

static bool visit_is_suspended(const struct http_visit *v)
{
    return v->state == VISIT_QUEUED || v->state == VISIT_ROUTED;
}

static struct http_response plain_answer(unsigned status, const char *text)
{
    return (struct http_response){.status = status, .body = text, .len = strlen(text)};
}

/* Builds a response with all headers. Returns NULL if memory runs out. */
static struct MHD_Response *response_new(struct http_response a)
{
    bool asks_for_token = a.status == MHD_HTTP_UNAUTHORIZED;
    const char *const headers[][2] = {
        {"Content-Type", a.type != NULL ? a.type : "text/plain; charset=utf-8"},
        {"Content-Security-Policy", a.policy != NULL ? a.policy : "default-src 'none'; frame-ancestors 'none'"},
        {"Cache-Control", "no-store"},
        {"X-Content-Type-Options", "nosniff"},
        {"Cross-Origin-Resource-Policy", "same-origin"},
        {"Allow", a.status == MHD_HTTP_METHOD_NOT_ALLOWED ? "GET, HEAD" : NULL},
        {"WWW-Authenticate", asks_for_token ? "Bearer realm=\"Assent\"" : NULL},
        {"WWW-Authenticate", asks_for_token ? "Basic realm=\"Assent\"" : NULL},
    };
    struct MHD_Response *r =
        MHD_create_response_from_buffer(a.len, (void *)(uintptr_t)a.body, MHD_RESPMEM_MUST_COPY);

    for (size_t i = 0; r != NULL && i < sizeof headers / sizeof *headers; i++) {
        if (headers[i][1] != NULL && MHD_add_response_header(r, headers[i][0], headers[i][1]) != MHD_YES) {
            MHD_destroy_response(r);
            return NULL;
        }
    }
    return r;
}

/* The following functions run in libmicrohttpd's thread. Returning MHD_NO closes the connection. */

static enum MHD_Result response_send(struct MHD_Connection *c, unsigned status, struct MHD_Response *r)
{
    enum MHD_Result result;

    if (r == NULL)
        return MHD_NO;
    result = MHD_queue_response(c, status, r);
    MHD_destroy_response(r);
    return result;
}

static enum MHD_Result http_refuse(struct MHD_Connection *c, unsigned status, const char *text)
{
    return response_send(c, status, response_new(plain_answer(status, text)));
}

static const char *http_header(struct MHD_Connection *c, const char *name)
{
    const char *value = MHD_lookup_connection_value(c, MHD_HEADER_KIND, name);

    return value != NULL ? value : "";
}

/* Checks the request's token. A browser cannot prompt for a bearer token, so the token is also accepted as the
 * Basic password of any user. */
static bool is_authorized(const struct http_guard *g, struct MHD_Connection *c, const char *path)
{
    const char *header = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Authorization");
    char *password = NULL;
    bool is_admitted;

    if (g->has_public_metrics && strcmp(path, "/metrics") == 0)
        return true;
    if (header != NULL && strncasecmp(header, "Bearer ", 7) == 0)
        return http_guard_admits(g, header + 7 + strspn(header + 7, " "));
    MHD_free(MHD_basic_auth_get_username_password(c, &password));
    is_admitted = http_guard_admits(g, password);
    MHD_free(password);
    return is_admitted;
}

static bool needs_token(const char *path)
{
    return strcmp(path, "/healthz") != 0 && strcmp(path, "/readyz") != 0;
}

static const char *page_refusal(const struct http_guard *g, struct MHD_Connection *c, const char *path)
{
    const struct sockaddr *from = MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    union socket_address caller = {.any.sa_family = from->sa_family};

    memcpy(&caller, from, socket_address_size(&caller));
    return http_guard_page_refusal(g, path, &caller);
}

/* Refuses a request whose headers are not acceptable. HTTP/1.0 may omit Host, as the probes of load balancers
 * do. That is safe because a browser always sends it. */
static enum MHD_Result check_headers(const struct http *h, struct MHD_Connection *c, const char *path,
                                     const char *method, const char *version)
{
    const char *host = http_header(c, "Host"), *length = http_header(c, "Content-Length");
    const char *refusal = page_refusal(&h->guard, c, path);
    bool is_probe = host[0] == '\0' && strcmp(version, MHD_HTTP_VERSION_1_0) == 0;

    if (!is_probe && !http_guard_knows_host(&h->guard, host))
        return http_refuse(c, MHD_HTTP_MISDIRECTED_REQUEST,
                           "Unknown host name. Use the IP address, or add the name to http_hosts.\n");
    if (refusal != NULL) /* before the demand for the token, which a browser would then send in clear text */
        return http_refuse(c, MHD_HTTP_FORBIDDEN, refusal);
    if (needs_token(path) && !is_authorized(&h->guard, c, path))
        return http_refuse(c, MHD_HTTP_UNAUTHORIZED,
                           "Send the content of http_token_file as a bearer token, or as the password.\n");
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
        return http_refuse(c, MHD_HTTP_METHOD_NOT_ALLOWED, "This endpoint is read-only. Use GET or HEAD.\n");
    if (length[strspn(length, "0")] != '\0' || http_header(c, "Transfer-Encoding")[0] != '\0')
        return http_refuse(c, MHD_HTTP_CONTENT_TOO_LARGE, "A request must not have a body.\n");
    if (strlen(path) > HTTP_PATH_LIMIT)
        return http_refuse(c, MHD_HTTP_URI_TOO_LONG, "The path is too long.\n");
    return MHD_YES;
}

/* Passes the request to the loop, or sends the loop's answer. */
static enum MHD_Result visit_advance(struct http *h, struct http_visit *v, const char *path)
{
    struct MHD_Response *response;
    bool waits, is_anonymous = !is_authorized(&h->guard, v->connection, path);

    pthread_mutex_lock(&h->lock);
    waits = v->state == VISIT_OPEN && !h->is_closing;
    response = v->response;
    v->response = NULL;
    visit_enter(v, waits ? VISIT_QUEUED : VISIT_OPEN);
    if (waits) {
        snprintf(v->path, sizeof v->path, "%s", path);
        v->is_anonymous = is_anonymous;
        v->id = ++h->last_request_id;
        MHD_suspend_connection(v->connection);
        uv_async_send(&h->wake);
    }
    pthread_mutex_unlock(&h->lock);
    return waits ? MHD_YES : response_send(v->connection, v->status, response);
}

/* libmicrohttpd calls this for a request after its headers, at its end, and after the loop has answered. If the
 * first of these calls sends an answer, libmicrohttpd also closes the connection. */
static enum MHD_Result on_http_request(void *arg, struct MHD_Connection *c, const char *path,
                                       const char *method, const char *version, const char *body,
                                       size_t *body_len, void **visit)
{
    (void)body;
    if (*body_len != 0)
        return MHD_NO;
    if (*visit != NULL)
        return visit_advance(arg, *visit, path);
    *visit = MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    return *visit != NULL ? check_headers(arg, c, path, method, version) : MHD_NO;
}

static struct http_visit *visit_open(struct http *h, struct MHD_Connection *c,
                                     struct http_credentials *credentials)
{
    for (struct http_visit *v = h->visits; v < h->visits + HTTP_CONNECTION_LIMIT; v++) {
        if (v->state != VISIT_FREE)
            continue;
        v->connection = c;
        v->credentials = credentials;
        v->fd = MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        visit_enter(v, VISIT_OPEN);
        return v;
    }
    return NULL;
}

static void visit_close(struct http_visit *v)
{
    if (v->response != NULL)
        MHD_destroy_response(v->response);
    http_credentials_release(v->credentials);
    *v = (struct http_visit){.state = VISIT_FREE};
}

/* Called when a connection opens or closes. libmicrohttpd closes the socket only afterwards, so an http_visit
 * never has a stale descriptor. */
static void on_http_connection(void *arg, struct MHD_Connection *c, void **visit,
                               enum MHD_ConnectionNotificationCode code)
{
    struct http *h = arg;
    struct http_credentials *credentials = NULL;

    /* This may read files, so it must not hold the lock. */
    if (code == MHD_CONNECTION_NOTIFY_STARTED && h->tls != NULL)
        credentials = http_tls_attach(
            h->tls, MHD_get_connection_info(c, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session);
    pthread_mutex_lock(&h->lock);
    if (code == MHD_CONNECTION_NOTIFY_STARTED)
        *visit = visit_open(h, c, credentials);
    else if (*visit != NULL)
        visit_close(*visit);
    pthread_mutex_unlock(&h->lock);
}

/* The following functions run on the daemon's loop. */

/* Builds a response that reveals only the status. It ends the connection, so that nobody can keep one without
 * the token. */
static struct MHD_Response *response_new_anonymous(unsigned status)
{
    struct MHD_Response *r =
        response_new(plain_answer(status, status == MHD_HTTP_OK ? "ok\n" : "unavailable\n"));

    if (r == NULL || MHD_add_response_header(r, "Connection", "close") == MHD_YES)
        return r;
    MHD_destroy_response(r);
    return NULL;
}

static void visit_answer(struct http_visit *v, struct http_response answer)
{
    v->status = answer.status;
    v->response = v->is_anonymous ? response_new_anonymous(answer.status) : response_new(answer);
    visit_enter(v, VISIT_ANSWERED);
    MHD_resume_connection(v->connection);
}

void http_answer(struct http *h, uint64_t request_id, const struct http_response *answer)
{
    pthread_mutex_lock(&h->lock);
    for (struct http_visit *v = h->visits; v < h->visits + HTTP_CONNECTION_LIMIT; v++) {
        if (v->state == VISIT_ROUTED && v->id == request_id)
            visit_answer(v, *answer);
    }
    pthread_mutex_unlock(&h->lock);
}

void http_answer_text(const struct http_request *request, unsigned status, const char *text)
{
    const struct http_response answer = plain_answer(status, text);

    http_answer(request->http, request->id, &answer);
}

void http_route(struct http *h, const char *path, http_route_cb serve, void *arg)
{
    assert(h->n_routes < HTTP_ROUTE_LIMIT);
    h->routes[h->n_routes++] = (struct http_path){path, serve, arg};
}

static void http_dispatch(const struct http *h, struct http_request request)
{
    for (const struct http_path *r = h->routes; r < h->routes + h->n_routes; r++) {
        size_t n = strcspn(r->path, "*");

        if (strncmp(request.rest, r->path, n) == 0 && (r->path[n] == '*' || request.rest[n] == '\0')) {
            request.rest += n;
            r->serve(r->arg, &request);
            return;
        }
    }
    http_answer_text(&request, MHD_HTTP_NOT_FOUND, "No such page. Try /metrics, /healthz or /readyz.\n");
}

/* Lets all waiting anonymous requests for a path share one answer. So a flood of them takes no more of the
 * loop's time than a single client does. */
static void visit_gather(struct http *h, const struct http_visit *first)
{
    for (struct http_visit *v = h->visits; v < h->visits + HTTP_CONNECTION_LIMIT; v++) {
        if (v->state == VISIT_QUEUED && v->is_anonymous && strcmp(v->path, first->path) == 0) {
            v->state = VISIT_ROUTED;
            v->id = first->id;
        }
    }
}

/* Takes the oldest queued request, as a copy, because its entry may be reused as soon as it is answered. */
static bool visit_take_oldest(struct http *h, struct http_visit *copy)
{
    struct http_visit *oldest = NULL;

    pthread_mutex_lock(&h->lock);
    for (struct http_visit *v = h->visits; v < h->visits + HTTP_CONNECTION_LIMIT; v++) {
        if (v->state == VISIT_QUEUED && (oldest == NULL || v->id < oldest->id))
            oldest = v;
    }
    if (oldest != NULL) {
        oldest->state = VISIT_ROUTED;
        *copy = *oldest;
        if (oldest->is_anonymous)
            visit_gather(h, oldest);
    }
    pthread_mutex_unlock(&h->lock);
    return oldest != NULL;
}

static void http_serve_next(uv_timer_t *pause)
{
    struct http *h = pause->data;
    uint64_t began_ns = uv_hrtime(), pause_ms;
    struct http_visit v;

    if (!visit_take_oldest(h, &v))
        return;
    http_dispatch(h, (struct http_request){h, v.id, v.path});
    pause_ms = HTTP_PAUSE_MIN_MS + HTTP_PAUSE_FACTOR * (uv_hrtime() - began_ns) / 1000000;
    uv_update_time(pause->loop);
    uv_timer_start(pause, http_serve_next, MIN(pause_ms, HTTP_PAUSE_MAX_MS), 0);
}

static void on_http_wake(uv_async_t *wake)
{
    struct http *h = wake->data;

    if (!uv_is_active((uv_handle_t *)&h->pause))
        http_serve_next(&h->pause);
}

static void http_expire(struct http *h, uint64_t now_ms)
{
    pthread_mutex_lock(&h->lock);
    for (struct http_visit *v = h->visits; v < h->visits + HTTP_CONNECTION_LIMIT; v++) {
        if (v->state == VISIT_FREE || now_ms < v->deadline_ms)
            continue;
        if (visit_is_suspended(v))
            visit_answer(v, plain_answer(MHD_HTTP_GATEWAY_TIMEOUT, "No answer in time. Try again.\n"));
        else
            shutdown(v->fd, SHUT_RDWR);
    }
    pthread_mutex_unlock(&h->lock);
}

static void on_http_sweep(uv_timer_t *sweep)
{
    http_expire(sweep->data, uv_now(sweep->loop));
}

/* Answers /healthz. It runs on the daemon's loop, so a daemon that hangs does not answer. */
static void serve_health(void *arg, const struct http_request *request)
{
    (void)arg;
    http_answer_text(request, MHD_HTTP_OK, "ok\n");
}

/* Opening and closing */

static int http_bind(struct http *h, const char *text, struct tx_error *e)
{
    const union socket_address *a = &h->guard.address;
    const int on = 1;

    h->fd = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (h->fd >= 0 && setsockopt(h->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        bind(h->fd, &a->any, socket_address_size(a)) == 0 && listen(h->fd, HTTP_CONNECTION_LIMIT) == 0)
        return TX_OK;
    err_set(e, TX_EIO, "http_listen: cannot listen on %s: %s; choose a free port on an address of this machine",
            text, strerror(errno));
    if (h->fd >= 0)
        close(h->fd);
    return TX_EIO;
}

static int http_load(struct http_guard *guard, struct http_tls **tls, const struct http_settings *settings,
                     struct tx_error *e)
{
    if (http_guard_load(guard, settings, e) != TX_OK)
        return e->code;
    if (settings->tls_cert == NULL)
        return TX_OK;
    if (MHD_is_feature_supported(MHD_FEATURE_TLS) != MHD_YES)
        return err_set(e, TX_EINVAL,
                       "http_tls_cert: this libmicrohttpd was built without TLS; install one that has it");
    return http_tls_open(tls, settings->tls_cert, settings->tls_key, e);
}

static struct MHD_Daemon *http_start_daemon(struct http *h)
{
    const bool has_tls = h->tls != NULL;
    const struct MHD_OptionItem tls[] = {
        {has_tls ? MHD_OPTION_HTTPS_PRIORITIES : MHD_OPTION_END, 0, (void *)(uintptr_t)HTTP_TLS_PRIORITIES},
        {MHD_OPTION_HTTPS_MEM_CERT, 0, has_tls ? (void *)(uintptr_t)http_tls_cert(h->tls) : NULL},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, has_tls ? (void *)(uintptr_t)http_tls_key(h->tls) : NULL},
        {MHD_OPTION_END, 0, NULL},
    };

    return MHD_start_daemon(
        MHD_USE_POLL_INTERNAL_THREAD | MHD_ALLOW_SUSPEND_RESUME | (has_tls ? MHD_USE_TLS : 0), 0, NULL, NULL,
        on_http_request, h, MHD_OPTION_LISTEN_SOCKET, h->fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)HTTP_CONNECTION_LIMIT, MHD_OPTION_PER_IP_CONNECTION_LIMIT, (unsigned)HTTP_PER_ADDRESS_LIMIT,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_REQUEST_LIMIT, MHD_OPTION_NOTIFY_CONNECTION,
        on_http_connection, h, MHD_OPTION_ARRAY, tls, MHD_OPTION_END);
}

static int http_start(struct http *h, const struct http_settings *settings, struct tx_error *e)
{
    if (http_load(&h->guard, &h->tls, settings, e) != TX_OK || http_bind(h, settings->listen, e) != TX_OK)
        return e->code;
    http_route(h, "/healthz", serve_health, NULL);
    uv_timer_start(&h->sweep, on_http_sweep, HTTP_SWEEP_MS, HTTP_SWEEP_MS);
    h->daemon = http_start_daemon(h);
    return h->daemon != NULL ? TX_OK : err_set(e, TX_EIO, "http_listen: cannot start: %s", strerror(errno));
}

int http_check(const struct http_settings *settings, struct tx_error *e)
{
    struct http_guard guard;
    struct http_tls *tls = NULL;
    int rc = settings->listen != NULL ? http_load(&guard, &tls, settings, e) : TX_OK;

    http_tls_close(tls);
    return rc;
}

int http_open(struct http **out, uv_loop_t *loop, const struct http_settings *settings, struct tx_error *e)
{
    struct http *h;

    *out = NULL;
    if (settings->listen == NULL)
        return TX_OK;
    h = calloc(1, sizeof *h);
    if (h == NULL || uv_async_init(loop, &h->wake, on_http_wake) != 0) {
        free(h);
        return err_set(e, TX_ENOMEM, "out of memory");
    }
    pthread_mutex_init(&h->lock, NULL);
    uv_timer_init(loop, &h->pause);
    uv_timer_init(loop, &h->sweep);
    h->wake.data = h->pause.data = h->sweep.data = h;
    h->open_handles = 3;
    if (http_start(h, settings, e) != TX_OK) {
        http_close(h);
        return e->code;
    }
    *out = h;
    return TX_OK;
}

static void on_http_closed(uv_handle_t *handle)
{
    struct http *h = handle->data;

    if (--h->open_handles > 0)
        return;
    pthread_mutex_destroy(&h->lock);
    free(h);
}

/* Answers waiting requests first, because MHD_stop_daemon() aborts if a connection is still suspended. */
void http_close(struct http *h)
{
    if (h == NULL)
        return;
    pthread_mutex_lock(&h->lock);
    h->is_closing = true;
    pthread_mutex_unlock(&h->lock);
    http_expire(h, UINT64_MAX);
    if (h->daemon != NULL)
        MHD_stop_daemon(h->daemon);
    http_tls_close(h->tls);
    uv_close((uv_handle_t *)&h->wake, on_http_closed);
    uv_close((uv_handle_t *)&h->pause, on_http_closed);
    uv_close((uv_handle_t *)&h->sweep, on_http_closed);
}
