/* reports: passes each report in an agent's PULL to the part that it concerns: transactions, recovery or
 * pending inspections. Late and duplicate reports, and reports about something unknown, are ignored. */
#ifndef ASSENT_LEADER_AGENTS_REPORTS_H
#define ASSENT_LEADER_AGENTS_REPORTS_H

#include "coordinator/leader/core/state.h"

/* Skips reports on resources that the sender may not serve. */
void reports_take(struct leader *ld, const struct known_agent *a, const struct sender *sender,
                  const struct wire_pull *m);

#endif
