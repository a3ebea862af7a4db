/* participant: what libtx's own layers need besides libtx_participant.h. */
#ifndef ASSENT_PARTICIPANT_SERVICE_PARTICIPANT_H
#define ASSENT_PARTICIPANT_SERVICE_PARTICIPANT_H

#include "libtx/libtx_participant.h"

/* Makes `txadmin doctor` report why the service refuses new work. "": it accepts work. */
void participant_report_obstacle(tx_participant *p, const char *text);

/* Makes `txadmin doctor` give advice for libtx's journal. Call it before the first dispatch. */
void participant_note_journal(tx_participant *p);
/* Returns the id of the coordinators' group, which never changes. 0: none has answered yet. */
uint64_t participant_get_group(tx_participant *p);

#endif
