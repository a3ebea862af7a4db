/* sim_hosts: several servers behind one resource, and which of them each agent reaches.
 *
 * sim_server.c is always the right server. A host is any other one. It shows the right server's transactions as
 * they were at some step. It answers scans and checks, but a write to it breaks the connection. */
#ifndef ASSENT_SIM_HOSTS_H
#define ASSENT_SIM_HOSTS_H

#include "tests/sim/sim_server.h"

enum host_kind { HOST_STANDBY, HOST_OLD_PRIMARY, HOST_UNRELATED, HOST_OTHER_DATABASE };

struct host {
    enum host_kind kind;
    unsigned server, timeline;
    struct server_id id;
    uint64_t step; /* the last step of the simulator whose changes this host has */
    /* The leader cannot know that this host is wrong, so it may let agents work there. It has matched the
     * ledger's position, or the resource had none. */
    bool is_excused;
    bool is_logged; /* it is a standby, and the ledger's position now names its timeline */
};

/* Returns whether the resource's agents wait for the leader's verdict on their server (participant/rm/gate.h).
 * Without that gate, only the leader's own check protects the resource. */
bool hosts_has_gate(unsigned server);

/* Returns the right server's timeline, which counts its promotions. */
unsigned hosts_timeline(unsigned server);

/* Adds a host. A standby has the changes up to `step`; the other kinds ignore it. HOST_OLD_PRIMARY restarts the
 * primary from before the last promotion, and returns NULL if there was none. */
struct host *hosts_add(unsigned server, enum host_kind kind, uint64_t step);
/* Replaces the right server by a standby that has all its changes. Returns the old primary, which keeps its
 * connections if it `stays_up`. */
struct host *hosts_promote(unsigned server, bool stays_up);
/* Whether any host of the resource is excused. */
bool hosts_any_excused(unsigned server);
bool host_has_prepared(const struct host *h, const struct work_item *w);
/* Whether the ledger's position shows that this is the wrong server. */
bool host_lacks(const struct host *h, const char *position);
/* Answers rm_ops.lineage(). */
void hosts_check(unsigned server, struct host *h, const char *position, const char *gid,
                 struct rm_lineage_answer *out);

/* In the functions below, a NULL host stands for the right server. */

/* Sets where the agent's new connections lead. */
void hosts_set_address(const struct proc *agent, struct host *h);
struct host *hosts_address(const struct proc *agent);
/* Moves the agent's connections to its address, and returns the server there. */
struct server_id hosts_connect(struct proc *agent);
/* Returns where the process's connections lead. */
struct host *hosts_reached(const struct proc *p);

#endif
