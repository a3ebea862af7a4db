/* balance_metrics: the state, weight and share of each agent for each resource, in the leader's /metrics. */
#ifndef ASSENT_BALANCE_METRICS_H
#define ASSENT_BALANCE_METRICS_H

#include "coordinator/leader/leader.h"
#include "libtx/shared/daemon/scrape.h"

void balance_metrics_scrape(struct scrape *s, struct leader *ld, uint64_t now);

#endif
