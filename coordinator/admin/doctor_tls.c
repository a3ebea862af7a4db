/* doctor_tls: reports each daemon's mode of TLS, and whether callers accept its certificate. */
#include "coordinator/admin/doctor_tls.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "coordinator/admin/finding.h"
#include "libtx/shared/net/address.h"

enum { EXPIRY_WARNING_S = 30 * 86400 /* the alert AssentCertificateExpiring has the same period */ };

#define RENEW_REMEDY                                                                              \
    "replace its files tls_cert and tls_key; it needs no restart. See \"Renew certificates\" in " \
    "operations/keys.md in the manual"

static void check_certificate(const struct admin_request *rq, const char *daemon, const struct group_tls *tls,
                              cJSON *findings)
{
    const time_t expiry = (time_t)tls->expiry_s;
    char date[64];
    struct tm tm;

    if (*tls->files_error != '\0')
        finding_add(findings, "warning", "certificate",
                    "correct the files before it restarts, because it keeps the last good ones only in memory",
                    "%s does not use its changed files for TLS: %s", daemon, tls->files_error);
    if (tls->expiry_s == 0 || gmtime_r(&expiry, &tm) == NULL)
        return;
    strftime(date, sizeof date, "%Y-%m-%d %H:%M UTC", &tm);
    if (*tls->error != '\0')
        finding_add(findings, "error", "certificate", RENEW_REMEDY, "%s: %s", daemon, tls->error);
    else if (tls->expiry_s <= rq->wall / 1000) /* the daemon's own clock may be behind */
        finding_add(findings, "error", "certificate", RENEW_REMEDY,
                    "the certificate of %s expired on %s, so its new connections fail", daemon, date);
    else if (tls->expiry_s - rq->wall / 1000 < EXPIRY_WARNING_S)
        finding_add(findings, "warning", "certificate", RENEW_REMEDY, "the certificate of %s expires on %s",
                    daemon, date);
    else
        finding_add(findings, "ok", "certificate", NULL, "the certificate of %s is valid until %s", daemon,
                    date);
    if (tls->mode == TLS_PREFER)
        finding_add(findings, "warning", "tls",
                    "when all programs have a certificate from the authority, set tls to require",
                    "%s has tls = prefer, so it also accepts programs without such a certificate", daemon);
}

void doctor_check_agent_tls(const struct admin_request *rq, const char *agent, const cJSON *answer,
                            cJSON *findings)
{
    struct group_tls tls = {.expiry_s = json_number(json_member(answer, ANSWER_TLS_EXPIRY), 0)};
    char daemon[sizeof "agent " + NAME_LIMIT];

    if (tls_mode_parse(ANSWER_TLS, json_text(answer, ANSWER_TLS), &tls.mode, NULL) != TX_OK)
        return;
    snprintf(tls.error, sizeof tls.error, "%s", json_text(answer, ANSWER_TLS_ERROR));
    snprintf(tls.files_error, sizeof tls.files_error, "%s", json_text(answer, ANSWER_TLS_FILES_ERROR));
    snprintf(daemon, sizeof daemon, "agent %s", agent);
    finding_add(findings, "ok", "tls", NULL, "%s: %s", daemon, tls_mode_name(tls.mode));
    check_certificate(rq, daemon, &tls, findings);
}

/* A node that is refused cannot report that, so it would look as if it were merely down. Without an authority,
 * the cause is another release, or a key that is not known yet. */
static void check_silent_node(const struct admin_request *rq, uint64_t id, cJSON *node, cJSON *findings)
{
    const char *refusal = group_refusal(rq->with->group, id);
    const bool has_certificate = tls_config_get_expiry(rq->with->tls) != 0;

    if (*refusal == '\0' || strncmp(refusal, UNRESOLVED, strlen(UNRESOLVED)) == 0)
        return;
    cJSON_AddStringToObject(node, "error", refusal);
    finding_add(findings, has_certificate ? "error" : "warning", has_certificate ? "certificate" : "tls",
                has_certificate ? "check tls_ca and tls_cert of both nodes, and their logs"
                                : "check the release and the keys of both nodes, and their logs",
                "this node cannot connect to node %" PRIu64 ": %s", id, refusal);
}

/* Returns the name of the node's mode, and adds the other members to `node`. */
static const char *check_node(const struct admin_request *rq, const struct group_node *n, cJSON *node,
                              cJSON *findings)
{
    struct group_tls tls;
    char daemon[32];

    if (rq->with->tls == NULL)
        return "off";
    if (!group_find_tls(rq->with->group, n, &tls)) {
        check_silent_node(rq, n->id, node, findings);
        return "unknown";
    }
    if (tls.expiry_s != 0)
        json_add_number(node, "expiry_s", tls.expiry_s);
    if (*tls.error != '\0')
        cJSON_AddStringToObject(node, "error", tls.error);
    snprintf(daemon, sizeof daemon, "node %" PRIu64, n->id);
    check_certificate(rq, daemon, &tls, findings);
    return tls_mode_name(tls.mode);
}

void doctor_check_tls(struct admin_request *rq, cJSON *findings)
{
    const char *own = rq->with->tls != NULL ? tls_mode_name(tls_config_get_mode(rq->with->tls)) : "off";
    cJSON *tls = cJSON_AddObjectToObject(rq->answer, "tls"), *list;
    char modes[PEER_NODES * sizeof ", node 65535: require"];
    size_t n, at = 0;
    const struct group_node *nodes = group_nodes(rq->with->group, &n);

    cJSON_AddStringToObject(tls, "mode", own);
    list = cJSON_AddArrayToObject(tls, "nodes");
    for (size_t i = 0; i < n; i++) {
        cJSON *node = cJSON_CreateObject();
        const char *mode;

        json_add_number(node, "node", nodes[i].id);
        mode = check_node(rq, &nodes[i], node, findings);
        cJSON_AddStringToObject(node, "mode", mode);
        cJSON_AddItemToArray(list, node);
        if (at < sizeof modes)
            at += (size_t)snprintf(modes + at, sizeof modes - at, "%snode %" PRIu64 ": %s", i > 0 ? ", " : "",
                                   nodes[i].id, mode);
    }
    finding_add(findings, "ok", "tls", NULL, "%s", rq->with->tls != NULL && n > 0 ? modes : own);
}
