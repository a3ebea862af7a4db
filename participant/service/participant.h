/* participant: what libtx's own layers need besides libtx_participant.h. */
#ifndef ASSENT_PARTICIPANT_SERVICE_PARTICIPANT_H
#define ASSENT_PARTICIPANT_SERVICE_PARTICIPANT_H

#include "libtx/libtx_participant.h"

/* Makes `txadmin doctor` report why the service refuses new work. "": it accepts work. */
void participant_report_obstacle(tx_participant *p, const char *text);

#endif
