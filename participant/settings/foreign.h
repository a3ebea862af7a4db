/* foreign: the parameters that drivers and frameworks write into a database's URL. */
#ifndef ASSENT_PARTICIPANT_SETTINGS_FOREIGN_H
#define ASSENT_PARTICIPANT_SETTINGS_FOREIGN_H

#include "participant/settings/pairs.h"

/* Replaces such parameters with the kind's own settings, and removes those that only concern a driver. The
 * result never has weaker TLS than a parameter asks for. Unknown keywords stay. TX_EINVAL, TX_ENOMEM. */
int foreign_translate(struct pairs *p, struct tx_error *e);

#endif
