/* notify: reports the daemon's state to a service manager, with the protocol of sd_notify(3): a datagram with
 * lines "NAME=value" to the socket that NOTIFY_SOCKET names.
 */
#ifndef ASSENT_NOTIFY_H
#define ASSENT_NOTIFY_H

/* Example: notify("READY=1\nSTATUS=leads"). Does nothing if NOTIFY_SOCKET is not set, or if nobody listens
 * there. */
void notify(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
