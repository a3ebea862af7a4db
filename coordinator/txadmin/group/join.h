/* join: the steps of setup --join --replace, for txadmin restore. */
#ifndef ASSENT_TXADMIN_GROUP_JOIN_H
#define ASSENT_TXADMIN_GROUP_JOIN_H

#include "coordinator/txadmin/group/place.h"
#include "coordinator/txadmin/group/replace.h"

/* Starts zeroed. */
struct joining {
    struct setup setup;
    cJSON *content; /* the folder (folder.h) */
    /* The machine has its keys and settings, and `content` describes them. Only its node's number changes, and
     * its agent never restarts. */
    bool is_installed;
    bool is_restoring; /* the caller says what to do after a finding */
    struct machines machines;
    struct place place;
    struct members members;
    struct replacement replacement; /* only with --replace */
    struct setup_access access;
    char missing[MACHINE_LIST_SIZE]; /* the hosts that have not joined yet */
};

/* Opens the node's directory, and reads its files, or the folder `a->setup.join` if the machine is blank. Then
 * j->access can reach the group. `a` must have setup.replace, and must outlive `j`. */
int join_open(struct joining *j, const struct arguments *a, struct tx_error *e);
/* Gives an empty node its files and a new number without asking any group, because it is about to rebuild that.
 * Starts nothing. */
int join_install_first(struct joining *j, struct tx_error *e);
/* Makes this machine's node a voter in place of its predecessor, and starts the agent. Safe to repeat. */
enum exit_status join_take_place(struct joining *j, const struct arguments *a);
/* After join_take_place(): returns whether the node and the agent work, and prints what does not. */
bool join_test_successor(const struct joining *j);
void join_release(struct joining *j);

#endif
