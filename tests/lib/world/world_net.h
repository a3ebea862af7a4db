/* world_net: a private network in which hosts can be cut off from each other. In a world with the option
 * `network`, every coordinator and agent has its own host. Errors end in world_fail().
 *
 * The test, the database servers and the clients share a network namespace called the hub (10.77.0.254). Each
 * host is another namespace (10.77.0.1 and up), linked to the hub's bridge. The machine's network is untouched,
 * and the namespaces vanish with their last process. An ordinary user needs user namespaces; if they are
 * forbidden, the test fails and says how to allow them. */
#ifndef ASSENT_WORLD_NET_H
#define ASSENT_WORLD_NET_H

#include "tests/lib/world/world.h"

/* The world owns the host. */
struct world_host *world_host_new(struct world *w);
/* These two return the host that the process or server runs on, or NULL for the hub. */
struct world_host *world_process_host(const struct world_process *p);
struct world_host *world_server_host(const struct world_server *s);
/* Sets the host for clients started from now on. NULL means the hub. */
void world_clients_at(struct world *w, struct world_host *h);
/* Like world_run(), on this host. NULL means the hub. */
struct world_output world_run_at(struct world *w, struct world_host *h, const char *const *argv);
/* Sets the host for daemons defined from now on. NULL gives each a new one. */
void world_daemons_at(struct world *w, struct world_host *h);
/* Changes a kernel setting of the hub alone, such as "net.ipv4.tcp_retries2=5". */
void world_hub_sysctl(struct world *w, const char *setting);
/* Takes the host's address away. Packets to that address are lost silently, and the host can send none. */
void world_host_unplug(struct world_host *h);
/* Gives an unplugged host the address 10.77.0.n, which may have been another host's. */
void world_host_plug(struct world_host *h, unsigned n);

/* Faults last until world_heal(). Packets are dropped silently, as if a cable were cut. */

/* Drops all packets from `h` to `to`, including TCP acknowledgements. */
void world_host_mute(struct world_host *h, const struct world_host *to);
/* Drops all packets that `from` sends to `h`. */
void world_host_deafen(struct world_host *h, const struct world_host *from);
/* Drops all packets between the two hosts. */
void world_host_cut(struct world_host *h, const struct world_host *other);
/* These two block only the connections that `h` opens to `to`, or that `from` opens to `h`. Coordinators use
 * one connection for each direction, so one of them then receives everything but cannot answer. */
void world_host_mute_connections(struct world_host *h, const struct world_host *to);
void world_host_deafen_connections(struct world_host *h, const struct world_host *from);
/* Drops this percentage of the packets that `from` sends to `h`. */
void world_host_lose(struct world_host *h, const struct world_host *from, unsigned percent);
/* Drops all packets between the host and the hub for this long. Returns at once. */
void world_host_interrupt(struct world_host *h, unsigned ms);
/* Imitates a power cut: drops all of the host's packets, and then kills its processes. ARP still answers, as in
 * a cloud, so no peer gets an error. */
void world_host_vanish(struct world_host *h);
/* Removes all faults from all hosts. */
void world_heal(struct world *w);

#endif
