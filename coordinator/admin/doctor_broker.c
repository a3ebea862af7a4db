/* doctor_broker: judges a broker by its instances. They come and go, so their absence alone is no error. */
#include "coordinator/admin/doctor_broker.h"

#include <string.h>

#include "coordinator/admin/finding.h"
#include "libtx/shared/protocol/question.h"

void doctor_check_broker(const struct leader_resource *r, cJSON *findings)
{
    if (r->denied != NULL)
        finding_add(
            findings, "warning", "key",
            "add it to the application's key: txadmin key add NAME ROLES KEY RESOURCE, with NAME, ROLES "
            "and KEY as txadmin key list has them",
            "%s", r->denied);
    if (r->up) {
        finding_add(findings, "ok", "agent", NULL, "recovered by %s", r->agent);
    } else if (r->alive && !r->is_silent) {
        finding_add(findings, "error", "agent",
                    "check the broker, and the address and login of the application's connection factory",
                    "instance %s cannot reach it: %s", r->agent,
                    r->error != NULL ? r->error : "no reason given");
    } else {
        finding_add(findings, r->in_doubt > 0 ? "error" : "ok", "agent",
                    "start an instance of an application that uses it",
                    "no instance runs, so Assent can neither see nor finish the broker's prepared branches");
        if (r->in_doubt == 0)
            finding_make_note(findings);
    }
}

static const char *identity_of(const struct agent_reply *reply)
{
    return json_text(reply->answer, ANSWER_IDENTITY);
}

void doctor_compare_brokers(const struct agent_reply *const *replies, size_t n, cJSON *findings)
{
    const struct agent_reply *first = NULL;

    for (size_t i = 0; i < n; i++) {
        const struct agent_reply *reply = replies[i];

        if (*identity_of(reply) == '\0')
            continue;
        if (first == NULL)
            first = reply;
        if (strcmp(identity_of(first), identity_of(reply)) != 0) {
            finding_add(findings, "error", "server",
                        "correct the connection factory of one of them, or give each broker its own name",
                        "its instances reach different brokers: %s reaches %s, and %s reaches %s", first->agent,
                        identity_of(first), reply->agent, identity_of(reply));
            return;
        }
    }
}
