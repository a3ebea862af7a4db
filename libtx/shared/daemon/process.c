/* process: drops a daemon's privileges, and sends its notifications to systemd. */
#include "libtx/shared/daemon/process.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "libtx/shared/util/invariant.h"
#include "libtx/shared/util/log.h"

enum { LOW_PORTS = 1024 };

struct capabilities {
    uint64_t effective, permitted, inheritable;
};

/* glibc declares no wrappers for capget() and capset(). */
static int capabilities_get(struct capabilities *c)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    /* The kernel fills both halves, but valgrind knows only of the first, and reports the second as unset. */
    struct __user_cap_data_struct half[_LINUX_CAPABILITY_U32S_3] = {0};

    if (syscall(SYS_capget, &header, half) != 0)
        return -1;
    c->effective = half[0].effective | (uint64_t)half[1].effective << 32;
    c->permitted = half[0].permitted | (uint64_t)half[1].permitted << 32;
    c->inheritable = half[0].inheritable | (uint64_t)half[1].inheritable << 32;
    return 0;
}

/* Sets the effective and permitted capabilities, and clears the inheritable ones. */
static int capabilities_keep(uint64_t kept)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct half[_LINUX_CAPABILITY_U32S_3];

    for (unsigned i = 0; i < _LINUX_CAPABILITY_U32S_3; i++) {
        uint32_t bits = (uint32_t)(kept >> 32 * i);

        half[i] = (struct __user_cap_data_struct){.effective = bits, .permitted = bits};
    }
    return (int)syscall(SYS_capset, &header, half);
}

/* Drops all capabilities but `kept` from the bounding set. A process without CAP_SETPCAP cannot do this, which
 * does no harm, because exec cannot gain rights. */
static int bounding_drop(uint64_t kept)
{
    for (unsigned long cap = 0; prctl(PR_CAPBSET_READ, cap, 0, 0, 0) >= 0; cap++) {
        if ((kept >> cap & 1) == 0 && prctl(PR_CAPBSET_DROP, cap, 0, 0, 0) != 0)
            return -1;
    }
    return 0;
}

/* Skips capset() if there is nothing to drop, because a seccomp filter may forbid that call. */
static int capabilities_drop(bool low_ports)
{
    struct capabilities c;
    uint64_t kept;

    if (capabilities_get(&c) != 0)
        return -1;
    kept = low_ports ? c.permitted & UINT64_C(1) << CAP_NET_BIND_SERVICE : 0;
    if ((c.effective & UINT64_C(1) << CAP_SETPCAP) != 0 && bounding_drop(kept) != 0)
        return -1;
    if (c.effective == kept && c.permitted == kept && c.inheritable == 0)
        return 0;
    return capabilities_keep(kept); /* this also clears the ambient capabilities */
}

int process_harden(bool low_ports, struct tx_error *e)
{
    const struct rlimit none = {0, 0};

    invariant_make_fatal();
    umask(077);
    if (setrlimit(RLIMIT_CORE, &none) != 0)
        return err_set(e, TX_EIO, "cannot switch core dumps off: %s", strerror(errno));
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        return err_set(e, TX_EIO, "cannot set no_new_privs: %s", strerror(errno));
    if (capabilities_drop(low_ports) != 0)
        return err_set(e, TX_EIO, "cannot drop capabilities: %s", strerror(errno));
    if (prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0)
        return err_set(e, TX_EIO, "cannot protect its memory from other processes: %s", strerror(errno));
    return TX_OK;
}

void process_warn_if_root(const char *program)
{
    if (geteuid() != 0)
        return;
    log_line(LOG_WARN, "privileged",
             "user=root text=\"it does not need root: give it a user of its own, as its systemd unit does "
             "(systemctl enable --now %s)\"",
             program);
}

bool process_has_low_port(const char *addresses)
{
    while (addresses != NULL && *addresses != '\0') {
        size_t n = strcspn(addresses, ",");
        const char *colon = memrchr(addresses, ':', n);
        unsigned long port = colon == NULL ? 0 : strtoul(colon + 1, NULL, 10);

        if (port > 0 && port < LOW_PORTS)
            return true;
        addresses += n + (addresses[n] == ',' ? 1 : 0);
    }
    return false;
}

/* The service manager */

enum { MESSAGE_SIZE = 512 };

/* Parses NOTIFY_SOCKET: a path, or a name in the abstract namespace (unix(7)) if it begins with @. Returns the
 * address's length, or 0 if the variable is missing or invalid. */
static socklen_t find_socket(struct sockaddr_un *to)
{
    const char *path = getenv("NOTIFY_SOCKET");
    size_t n = path == NULL ? 0 : strlen(path);

    if (n < 2 || n >= sizeof to->sun_path || (*path != '/' && *path != '@'))
        return 0;
    *to = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(to->sun_path, path, n);
    if (*path == '@')
        to->sun_path[0] = '\0';
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
}

void process_notify(const char *format, ...)
{
    struct sockaddr_un to;
    socklen_t length = find_socket(&to);
    char message[MESSAGE_SIZE];
    va_list args;
    int n, fd;

    va_start(args, format);
    n = vsnprintf(message, sizeof message, format, args);
    va_end(args);
    fd = length == 0 || n < 0 ? -1 : socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    /* Block if the service manager is slow to read, because a lost READY would never be resent. */
    (void)sendto(fd, message, n < MESSAGE_SIZE ? (size_t)n : MESSAGE_SIZE - 1, MSG_NOSIGNAL,
                 (struct sockaddr *)&to, length);
    close(fd);
}
