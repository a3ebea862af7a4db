/* greeting: reads the first message of a MySQL or MariaDB server. It sends nothing. */
#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"

enum { GREETING_TIMEOUT_S = 3, GREETING_SIZE = 256 };

/* The packet's head and the protocol's number precede the version. After the version come a zero, the session's
 * number, a nonce, another zero, and the capabilities. */
enum { VERSION_AT = 5, TLS_AFTER_VERSION = 15, TLS_BIT = 0x08, PROTOCOL = 10 };

/* Returns false, and leaves `out` unchanged, if nothing answers. */
static bool read_at(const struct sockaddr *address, socklen_t length, struct setup_greeting *out)
{
    const struct timeval timeout = {.tv_sec = GREETING_TIMEOUT_S};
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char greeting[GREETING_SIZE + 1] = "";
    ssize_t n = 0;
    size_t tls_at;

    if (fd < 0)
        return false;
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout); /* also limits connect() */
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (connect(fd, address, length) == 0)
        n = read(fd, greeting, GREETING_SIZE);
    close(fd);
    if (n <= 0)
        return false;
    tls_at = VERSION_AT + strlen(greeting + VERSION_AT) + TLS_AFTER_VERSION;
    out->is_mariadb = memmem(greeting, (size_t)n, "MariaDB", strlen("MariaDB")) != NULL;
    out->lacks_tls =
        greeting[VERSION_AT - 1] == PROTOCOL && tls_at < (size_t)n && (greeting[tls_at] & TLS_BIT) == 0;
    return true;
}

struct setup_greeting setup_read_greeting(const char *settings)
{
    char place[SETUP_TEXT_SIZE], port[SETUP_TEXT_SIZE];
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    struct setup_greeting greeting = {0};
    struct addrinfo *addresses;

    if (setup_find_pair(settings, "unix_socket", NULL, place) != NULL) {
        snprintf(local.sun_path, sizeof local.sun_path, "%.*s", (int)sizeof local.sun_path - 1, place);
        (void)read_at((const struct sockaddr *)&local, sizeof local, &greeting);
        return greeting;
    }
    if (getaddrinfo(setup_find_pair(settings, "host", "", place),
                    setup_find_pair(settings, "port", "3306", port),
                    &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &addresses) != 0)
        return greeting;
    for (const struct addrinfo *a = addresses; a != NULL; a = a->ai_next) {
        if (read_at(a->ai_addr, a->ai_addrlen, &greeting))
            break;
    }
    freeaddrinfo(addresses);
    return greeting;
}
