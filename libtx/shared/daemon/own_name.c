/* own_name: looks a daemon's host name up until it has a local address. The wait has a loop of its own, because
 * the daemon's parts are not open yet. */
#include "libtx/shared/daemon/own_name.h"

#include <errno.h>
#include <signal.h>
#include <unistd.h>

#include "libtx/shared/daemon/process.h"
#include "libtx/shared/net/server/listener.h"
#include "libtx/shared/util/log.h"
#include "libtx/shared/util/textfile.h"

enum {
    NAME_TICK_MS = 20,
    NAME_RETRY_MS = 250,
    NAME_SLOW_MS = 1000, /* a look-up that takes longer is reported like one that has failed */
};

struct name_wait {
    const char *setting, *address;
    const struct http_settings *settings;
    struct endpoint endpoint;
    int look_up; /* the descriptor of the running look-up; -1: none */
    uint64_t asked_ms;
    bool is_reported, is_stopped;
    struct http *http;
    uv_loop_t loop;
    uv_timer_t tick;
    uv_signal_t term, interrupt;
    int rc;
    struct tx_error *error;
};

/* Other failures, such as a port in use, count as local: the listener reports them. */
static bool is_local(const union socket_address *a)
{
    int s = socket(a->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool is_foreign = (s < 0 || bind(s, &a->any, socket_address_size(a)) != 0) &&
                      (errno == EADDRNOTAVAIL || errno == EAFNOSUPPORT);

    if (s >= 0)
        close(s);
    return !is_foreign;
}

static bool has_local_address(const struct endpoint *p)
{
    for (size_t i = 0; i < p->n; i++) {
        if (is_local(&p->found[i]))
            return true;
    }
    return false;
}

static void wait_end(struct name_wait *w)
{
    http_close(w->http);
    uv_close((uv_handle_t *)&w->tick, NULL);
    uv_close((uv_handle_t *)&w->term, NULL);
    uv_close((uv_handle_t *)&w->interrupt, NULL);
}

static void serve_unready(void *arg, const struct http_request *request)
{
    (void)arg;
    http_answer_text(request, 503, "This daemon waits for its host name to resolve.\n");
}

/* A pipe can be read only once, and the daemon's own endpoint needs it later. */
static bool can_open_twice(const struct http_settings *s)
{
    return textfile_check_rereadable(s->token_file, NULL) == TX_OK &&
           textfile_check_rereadable(s->tls_cert, NULL) == TX_OK &&
           textfile_check_rereadable(s->tls_key, NULL) == TX_OK;
}

static void wait_report(struct name_wait *w, const char *why)
{
    if (w->is_reported)
        return;
    w->is_reported = true;
    if (can_open_twice(w->settings))
        w->rc = http_open(&w->http, &w->loop, w->settings, w->error);
    if (w->rc != TX_OK) {
        wait_end(w);
        return;
    }
    if (w->http != NULL)
        http_route(w->http, "/readyz", serve_unready, NULL);
    log_line(LOG_WARN, "unresolved",
             "setting=%s address=%s error=\"%s\" text=\"waits until the name has an address of this machine; "
             "check its spelling\"",
             w->setting, w->address, why);
    process_notify("STATUS=Waits for %s: %s", w->address, why);
}

static void on_name_tick(uv_timer_t *timer)
{
    struct name_wait *w = timer->data;
    uint64_t now = uv_now(&w->loop);

    if (w->look_up < 0 && (w->asked_ms == 0 || now - w->asked_ms >= NAME_RETRY_MS)) {
        w->look_up = endpoint_look_up(&w->endpoint);
        w->asked_ms = now;
    }
    if (w->look_up < 0)
        return;
    if (!endpoint_take(&w->endpoint, w->look_up)) {
        if (now - w->asked_ms >= NAME_SLOW_MS)
            wait_report(w, "the name server does not answer");
        return;
    }
    close(w->look_up);
    w->look_up = -1;
    if (has_local_address(&w->endpoint)) {
        listener_pin(&w->endpoint);
        wait_end(w);
        return;
    }
    wait_report(w, w->endpoint.n == 0 ? "the name does not resolve" : "the name belongs to another machine");
}

static void on_name_signal(uv_signal_t *handle, int number)
{
    struct name_wait *w = handle->data;

    log_vital_line(LOG_INFO, "stopping", "signal=%d", number);
    w->is_stopped = true;
    wait_end(w);
}

int own_name_await(const char *setting, const char *address, const struct http_settings *http, bool *is_stopped,
                   struct tx_error *e)
{
    struct name_wait w = {.setting = setting, .address = address, .settings = http, .look_up = -1, .error = e};

    if (address == NULL || !endpoint_parse(&w.endpoint, address) || !listener_needs_look_up(&w.endpoint))
        return TX_OK;
    if (uv_loop_init(&w.loop) != 0)
        return err_set(e, TX_EIO, "%s: cannot look up %s: out of file descriptors", setting, address);
    uv_timer_init(&w.loop, &w.tick);
    uv_signal_init(&w.loop, &w.term);
    uv_signal_init(&w.loop, &w.interrupt);
    w.tick.data = w.term.data = w.interrupt.data = &w;
    uv_signal_start(&w.term, on_name_signal, SIGTERM);
    uv_signal_start(&w.interrupt, on_name_signal, SIGINT);
    uv_timer_start(&w.tick, on_name_tick, 0, NAME_TICK_MS);
    uv_run(&w.loop, UV_RUN_DEFAULT);
    uv_loop_close(&w.loop);
    if (w.look_up >= 0)
        close(w.look_up);
    *is_stopped = w.is_stopped;
    return w.rc;
}
