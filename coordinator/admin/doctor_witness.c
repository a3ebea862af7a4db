/* doctor_witness: reports a restore in place, and notes the databases without a witness count. */
#include "coordinator/admin/doctor_witness.h"

#include <stdio.h>

#include "coordinator/admin/finding.h"

#define OLD_IMAGE_PAGE "\"Start from an image of a machine\" in operations/backup.md in the manual"

struct unkept_search {
    const struct leader *leader;
    const char *first;
    size_t n;
};

static bool count_unkept(void *arg, const struct ledger_resource *r)
{
    struct unkept_search *s = arg;

    if (leader_why_no_witness(s->leader, r->name) != NULL && s->n++ == 0)
        s->first = r->name;
    return true;
}

static void note_unkept(const struct leader *ld, cJSON *findings)
{
    struct unkept_search s = {.leader = ld};
    char more[48] = "";

    ledger_each_resource(leader_ledger(ld), count_unkept, &s);
    if (s.n > 1)
        snprintf(more, sizeof more, " and %zu more", s.n - 1);
    if (s.n == 0)
        return;
    finding_add(findings, "ok", "witness", "to turn it on, see " OLD_IMAGE_PAGE,
                "off in %s (%s)%s, which would not notice an old image of the whole group", s.first,
                leader_why_no_witness(ld, s.first), more);
    finding_make_note(findings);
}

void doctor_check_witnesses(const struct admin_request *rq, cJSON *findings)
{
    const struct leader *ld = rq->with->leader;
    struct tx_error e;

    if (leader_check_old_image(ld, &e) != TX_OK)
        finding_add(
            findings, "error", "old image", e.msg,
            "the group has started from an old image, and cannot log that yet. Until then it presumes no "
            "abort. If a missing node has newer data, neither start nor remove it: stop these nodes, and "
            "restore from its log");
    else if (ledger_is_old_image(leader_ledger(ld)))
        finding_add(
            findings, "error", "old image",
            "make sure that no other copy runs. Then run txadmin confirm-restore and txadmin resolve --all; "
            "see " OLD_IMAGE_PAGE,
            "the group has started from an old image, so it lacks later decisions, keys and resources");
    note_unkept(ld, findings);
}
