/* reports: an array of reports, with their texts. */
#include "libtx/xa/reports.h"

#include <string.h>

#include "libtx/shared/util/utf8.h"

struct wire_report *xa_reports_add(struct xa_reports *all, enum report_kind kind, const struct txid *id,
                                   uint64_t branch, const char *text)
{
    size_t i = all->n++;

    utf8_format(all->texts[i], kind == REPORT_ANSWER ? XA_ANSWER_SIZE : TEXT_LIMIT + 1, "%s", text);
    utf8_make_line(all->texts[i]);
    all->items[i] = (struct wire_report){.kind = (uint8_t)kind,
                                         .id = *id,
                                         .branch = (uint16_t)branch,
                                         .resource = all->resource,
                                         .text = *text != '\0' ? all->texts[i] : NULL};
    return &all->items[i];
}

void xa_reports_keep_outcomes(struct xa_reports *all)
{
    size_t n = all->n;

    all->n = 0;
    for (size_t i = 0; i < n; i++) {
        const struct wire_report old = all->items[i];
        char text[XA_ANSWER_SIZE];

        memcpy(text, all->texts[i], sizeof text);
        if (old.kind != REPORT_FOUND && old.kind != REPORT_ANSWER)
            (void)xa_reports_add(all, (enum report_kind)old.kind, &old.id, old.branch, text);
    }
}
