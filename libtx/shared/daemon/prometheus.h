/* prometheus: writes the answer to /metrics, in Prometheus's text format 0.0.4. */
#ifndef ASSENT_DAEMON_PROMETHEUS_H
#define ASSENT_DAEMON_PROMETHEUS_H

#include "libtx/shared/daemon/http.h"
#include "libtx/shared/util/buf.h"
#include "libtx/shared/util/histogram.h"

struct scrape {
    struct buf text;
    const char *family; /* the metric that is being written */
    uint64_t began_us;
};

/* One metric of a resource. */
struct scrape_cell {
    const char *name;
    double value;
    const char *help;
};

/* Begins an answer with the metrics that both daemons have. `started_s` is the wall clock at the daemon's
 * start. */
void scrape_begin(struct scrape *s, const char *program, int64_t started_s);
/* Begins a metric. It is a counter if its name ends with _total, and otherwise a gauge. */
void scrape_family(struct scrape *s, const char *name, const char *help);
/* Adds a sample with these labels, as in "node=\"%u\"". Nothing is escaped, so label values must be numbers,
 * fixed words or names that wire_name_valid() accepts. NAN means unknown, and adds nothing. */
void scrape_sample(struct scrape *s, double value, const char *labels, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds a sample for the resource, and begins its metric if necessary. Write one metric for all resources before
 * the next. */
void scrape_resource(struct scrape *s, const char *resource, const struct scrape_cell *cell);
/* Writes a whole metric without labels. */
void scrape_number(struct scrape *s, const char *name, uint64_t value, const char *help);
void scrape_seconds(struct scrape *s, const char *name, uint64_t value_us, const char *help);
/* Writes a Unix time. For 0, it describes the metric without a sample. */
void scrape_time(struct scrape *s, const char *name, int64_t time_s, const char *help);
/* Writes when the daemon's tls_cert expires, as a Unix time. 0 means that it has none, and adds no sample. */
void scrape_certificate(struct scrape *s, int64_t expiry_s);
/* Writes the latency histogram of one commit step. All steps share a metric, so write them consecutively. */
void scrape_step(struct scrape *s, const char *step, const struct histogram *h);
/* Answers the request, and releases the text. */
void scrape_send(struct scrape *s, const struct http_request *request);

#endif
