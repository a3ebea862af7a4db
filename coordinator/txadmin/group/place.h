/* place: the addresses on which this machine's daemons listen, and those that they advertise. */
#ifndef ASSENT_TXADMIN_GROUP_PLACE_H
#define ASSENT_TXADMIN_GROUP_PLACE_H

#include "coordinator/txadmin/group/machines.h"
#include "coordinator/txadmin/setup/setup.h"

enum place_port { PLACE_CLIENTS, PLACE_PEERS, PLACE_AGENT, PLACE_PORTS };

struct place {
    char listen[PLACE_PORTS][SETUP_TEXT_SIZE];
    char advertise[PLACE_PORTS][SETUP_TEXT_SIZE]; /* "": not set */
    char address[MACHINE_ADDRESS_SIZE];           /* where clients reach the coordinator */
    bool was_member;                              /* the node has run with peer_listen before */
};

/* Keeps the addresses that the options or the settings choose, and refuses those that no other machine could
 * reach. Changes nothing. */
int place_plan(struct place *p, const struct setup *s, const struct machine *self, struct tx_error *e);
/* Writes one port's settings. If the coordinator's change, a file remembers that it needs a restart. */
int place_write(const struct place *p, const struct setup *s, enum place_port port, struct tx_error *e);
/* Reads the coordinator's data_dir, or its default. */
int place_find_data(const struct setup *s, char directory[SETUP_TEXT_SIZE], struct tx_error *e);
/* Whether the coordinator has ever stored a group's data here. True if that cannot be established. */
bool place_has_data(const struct setup *s);
/* Gives the addresses of all coordinators to the agent, and to txadmin. */
int place_write_list(const struct setup *s, const struct machines *m, struct tx_error *e);
void place_print_ports(const struct place *p, const struct setup *s);

#endif
