/* doctor_tls: reports each daemon's TLS mode and certificate, and the keys that connect without TLS. */
#include "coordinator/admin/doctor_tls.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "coordinator/admin/finding.h"

enum { EXPIRY_WARNING_S = 30 * 86400 /* the alert AssentCertificateExpiring has the same period */ };

#define RENEW_REMEDY                                                                              \
    "replace its files tls_cert and tls_key; it needs no restart. See \"Renew certificates\" in " \
    "operations/tls.md in the manual"

/* Modes and certificates */

static void check_certificate(const struct admin_request *rq, const char *daemon, uint64_t expiry_s,
                              cJSON *findings)
{
    const uint64_t now_s = rq->wall / 1000;
    const time_t expiry = (time_t)expiry_s;
    char date[64];
    struct tm tm;

    if (expiry_s == 0 || gmtime_r(&expiry, &tm) == NULL)
        return;
    strftime(date, sizeof date, "%Y-%m-%d %H:%M UTC", &tm);
    if (expiry_s <= now_s)
        finding_add(findings, "error", "certificate", RENEW_REMEDY,
                    "the certificate of %s expired on %s, so its new TLS connections fail", daemon, date);
    else if (expiry_s - now_s < EXPIRY_WARNING_S)
        finding_add(findings, "warning", "certificate", RENEW_REMEDY, "the certificate of %s expires on %s",
                    daemon, date);
    else
        finding_add(findings, "ok", "certificate", NULL, "the certificate of %s is valid until %s", daemon,
                    date);
}

void doctor_check_agent_tls(const struct admin_request *rq, const char *agent, const cJSON *answer,
                            cJSON *findings)
{
    char daemon[sizeof "agent " + NAME_LIMIT];
    enum tls_mode mode;

    if (json_member(answer, "findings") == NULL || !tls_mode_parse(json_string(answer, ANSWER_TLS), &mode))
        return;
    snprintf(daemon, sizeof daemon, "agent %s", agent);
    finding_add(findings, "ok", "tls", NULL, "%s: %s", daemon, tls_mode_name(mode));
    check_certificate(rq, daemon, json_number(json_member(answer, ANSWER_TLS_EXPIRY), 0), findings);
}

/* Returns false if the node's mode is unknown, because it is down or has not greeted this node yet. */
static bool find_node_tls(const struct admin_request *rq, const struct group_node *n, struct group_tls *out)
{
    struct replog_status log;

    replog_get_status(rq->with->replog, &log);
    if (n->id == log.node_id) {
        out->mode = tls_config_get_mode(rq->with->tls);
        out->expiry_s = (uint64_t)tls_config_get_expiry(rq->with->tls);
        return true;
    }
    *out = n->tls;
    return n->greeted && group_alive(rq->with->group, n);
}

static void add_nodes(const struct admin_request *rq, cJSON *list)
{
    size_t n;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);

    for (size_t i = 0; i < n; i++) {
        struct group_tls tls;
        bool is_known = find_node_tls(rq, &nodes[i], &tls);
        cJSON *o = cJSON_CreateObject();

        json_add_number(o, "node", nodes[i].id);
        cJSON_AddStringToObject(o, "mode", is_known ? tls_mode_name(tls.mode) : "unknown");
        if (is_known && tls.expiry_s != 0)
            json_add_number(o, "expiry_s", tls.expiry_s);
        cJSON_AddItemToArray(list, o);
    }
}

static void report_modes(const struct admin_request *rq, const cJSON *nodes, cJSON *findings)
{
    char text[PEER_NODES * sizeof ", node 65535: require"];
    bool is_on_anywhere = false;
    const cJSON *node;
    size_t at = 0;

    cJSON_ArrayForEach(node, nodes)
    {
        is_on_anywhere = is_on_anywhere || tls_mode_is_on(json_text(node, "mode"));
        if (at < sizeof text)
            at += (size_t)snprintf(text + at, sizeof text - at, "%snode %" PRIu64 ": %s", at > 0 ? ", " : "",
                                   json_number(json_member(node, "node"), 0), json_text(node, "mode"));
    }
    finding_add(findings, "ok", "tls", NULL, "%s",
                is_on_anywhere ? text : tls_mode_name(tls_config_get_mode(rq->with->tls)));
}

static void check_node_certificates(const struct admin_request *rq, const cJSON *nodes, cJSON *findings)
{
    const cJSON *node;
    char daemon[32];

    cJSON_ArrayForEach(node, nodes)
    {
        snprintf(daemon, sizeof daemon, "node %" PRIu64, json_number(json_member(node, "node"), 0));
        check_certificate(rq, daemon, json_number(json_member(node, "expiry_s"), 0), findings);
    }
}

void doctor_check_tls(struct admin_request *rq, cJSON *findings)
{
    cJSON *tls = cJSON_AddObjectToObject(rq->answer, "tls"), *nodes;

    cJSON_AddStringToObject(tls, "mode", tls_mode_name(tls_config_get_mode(rq->with->tls)));
    nodes = cJSON_AddArrayToObject(tls, "nodes");
    add_nodes(rq, nodes);
    report_modes(rq, nodes, findings);
    if (rq->with->tls != NULL)
        check_node_certificates(rq, nodes, findings);
}
