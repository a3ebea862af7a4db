/* process: a daemon's dealings with the system. It gives up all rights that it does not need, so that an
 * attacker who takes it over gets as little as possible. And it reports its state to a service manager.
 *
 * Only the main() functions of the daemons may call this, because it affects the whole process.
 */
#ifndef ASSENT_DAEMON_PROCESS_H
#define ASSENT_DAEMON_PROCESS_H

#include <stdbool.h>

#include "libtx/shared/util/err.h"

/* Call it after reading the settings and before starting the first thread, because each thread has its own
 * capabilities (capabilities(7)). It disables core dumps and prevents other processes from reading the daemon's
 * memory, which contains keys. It prevents exec from gaining rights, and makes new files accessible only to the
 * daemon's user. It drops all capabilities except the right to bind ports below 1024, which stays if
 * `low_ports` is set and the process has it. A broken invariant then aborts. TX_EIO: the system refused a step,
 * so protections may be missing.
 */
int process_harden(bool low_ports, struct tx_error *e);

/* Logs a warning if the daemon runs as root. `program` is also the name of its systemd unit. */
void process_warn_if_root(const char *program);

/* Returns whether one of the addresses, separated by commas, has a port below 1024. `addresses` may be NULL:
 * none. */
bool process_has_low_port(const char *addresses);

/* Reports the daemon's state to a service manager, with the protocol of sd_notify(3): a datagram with
 * lines "NAME=value" to the socket that NOTIFY_SOCKET names.
 * Example: process_notify("READY=1\nSTATUS=leads"). Does nothing if NOTIFY_SOCKET is not set, or if nobody
 * listens there. */
void process_notify(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
