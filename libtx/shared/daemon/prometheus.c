/* prometheus: formats metrics and histograms for /metrics. */
#include "libtx/shared/daemon/prometheus.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "libtx/shared/net/channel.h"
#include "libtx/shared/util/log.h"

enum { SCRAPE_LABELS_SIZE = 192, SCRAPE_LINE_SIZE = 512 };

__attribute__((format(printf, 2, 3))) static void scrape_print(struct scrape *s, const char *format, ...)
{
    char line[SCRAPE_LINE_SIZE];
    va_list args;

    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    buf_put_bytes(&s->text, line, strlen(line));
}

static void scrape_describe(struct scrape *s, const char *name, const char *type, const char *help)
{
    s->family = name;
    scrape_print(s, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void scrape_family(struct scrape *s, const char *name, const char *help)
{
    const char *unit = strrchr(name, '_');

    scrape_describe(s, name, unit != NULL && strcmp(unit, "_total") == 0 ? "counter" : "gauge", help);
}

void scrape_sample(struct scrape *s, double value, const char *labels, ...)
{
    char text[SCRAPE_LABELS_SIZE];
    va_list args;

    if (isnan(value))
        return;
    va_start(args, labels);
    vsnprintf(text, sizeof text, labels, args);
    va_end(args);
    scrape_print(s, "%s{%s} %.15g\n", s->family, text, value);
}

void scrape_resource(struct scrape *s, const char *resource, const struct scrape_cell *cell)
{
    if (strcmp(s->family, cell->name) != 0)
        scrape_family(s, cell->name, cell->help);
    scrape_sample(s, cell->value, "resource=\"%s\"", resource);
}

void scrape_number(struct scrape *s, const char *name, uint64_t value, const char *help)
{
    scrape_family(s, name, help);
    scrape_print(s, "%s %" PRIu64 "\n", name, value);
}

void scrape_seconds(struct scrape *s, const char *name, uint64_t value_us, const char *help)
{
    scrape_family(s, name, help);
    scrape_print(s, "%s %.6f\n", name, (double)value_us / 1e6);
}

void scrape_time(struct scrape *s, const char *name, int64_t time_s, const char *help)
{
    if (time_s > 0)
        scrape_number(s, name, (uint64_t)time_s, help);
    else
        scrape_family(s, name, help);
}

void scrape_step(struct scrape *s, const char *step, const struct histogram *h)
{
    static const char name[] = "assent_commit_step_seconds";
    uint64_t below = 0;

    if (strcmp(s->family, name) != 0)
        scrape_describe(s, name, "histogram", "Duration of the steps of a commit that this daemon performs.");
    for (int i = 0; i < HISTOGRAM_BUCKETS; i++) {
        below += h->counts[i];
        scrape_print(s, "%s_bucket{step=\"%s\",le=\"%g\"} %" PRIu64 "\n", name, step,
                     histogram_bounds_us[i] / 1e6, below);
    }
    scrape_print(s, "%s_bucket{step=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", name, step, h->count);
    scrape_print(s, "%s_sum{step=\"%s\"} %.6f\n", name, step, (double)h->sum_us / 1e6);
    scrape_print(s, "%s_count{step=\"%s\"} %" PRIu64 "\n", name, step, h->count);
}

void scrape_certificate(struct scrape *s, int64_t expiry_s)
{
    scrape_time(s, "assent_tls_certificate_expiry_time_seconds", expiry_s,
                "Unix time at which the certificate in tls_cert expires.");
}

void scrape_begin(struct scrape *s, const char *program, int64_t started_s)
{
    const struct channel_traffic n = channel_count_traffic();

    s->began_us = clock_now_us();
    buf_init(&s->text);
    scrape_family(s, "assent_build_info", "Always 1; the labels name the program and its release.");
    scrape_sample(s, 1, "program=\"%s\",version=\"%s\"", program, TX_VERSION);
    scrape_number(s, "assent_start_time_seconds", (uint64_t)started_s, "Unix time of the daemon's start.");
    scrape_number(s, "assent_sent_messages_total", n.sent_messages, "Messages sent, apart from HTTP.");
    scrape_number(s, "assent_sent_bytes_total", n.sent_bytes, "Size of the messages sent.");
    scrape_number(s, "assent_received_messages_total", n.received_messages,
                  "Messages received, apart from HTTP.");
    scrape_number(s, "assent_received_bytes_total", n.received_bytes, "Size of the messages received.");
    scrape_number(s, "assent_dropped_lines_total", log_count_dropped(),
                  "Log lines that were dropped because standard error was not read.");
}

void scrape_send(struct scrape *s, const struct http_request *request)
{
    struct http_response answer = {.status = 200, .type = "text/plain; version=0.0.4; charset=utf-8"};

    scrape_seconds(s, "assent_scrape_seconds", clock_now_us() - s->began_us,
                   "Time that the daemon's loop took to write these metrics.");
    answer.body = s->text.data;
    answer.len = s->text.len;
    if (s->text.failed)
        http_answer_text(request, 503, "Out of memory.\n");
    else
        http_answer(request->http, request->id, &answer);
    buf_release(&s->text);
}
