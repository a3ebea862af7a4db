/* replace: what --replace adds to setup --join.
 *
 * The machine keeps its number, which names its keys. Its node gets a number that no node had before, because
 * the old machine may return, and two nodes with one number could elect two leaders. A repeated run
 * keeps that number only if the node has data by then. */
#ifndef ASSENT_TXADMIN_GROUP_REPLACE_H
#define ASSENT_TXADMIN_GROUP_REPLACE_H

#include "coordinator/txadmin/group/members.h"
#include "coordinator/txadmin/setup/setup.h"

struct replacement {
    const struct setup *setup;
    cJSON *content;
    struct machines *machines;
    struct members *members;
    unsigned node_id; /* set by replace_plan() */
};

/* Makes txadmin use the content's keys for all requests, even before they are installed. Installs only the
 * folder's files for TLS. */
int replace_open_credentials(const struct replacement *r, const struct arguments *a, struct tx_error *e);
/* Chooses the number of a restored group's first node. */
int replace_plan_first(struct replacement *r, struct tx_error *e);
/* Checks that this machine may take its predecessor's place, and chooses the node's number. Brings the machines
 * and the content's keys up to date. Leaves the group as it was, and installs only the folder's files for TLS.
 * An empty node with the setting `restore` needs no group, because it is about to rebuild that. */
enum exit_status replace_plan(struct replacement *r, const struct arguments *a);
/* Does nothing if there is no predecessor. The new node must be running. */
enum exit_status replace_remove_predecessor(const struct replacement *r, const struct arguments *node);

#endif
