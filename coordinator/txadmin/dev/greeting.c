/* greeting: reads the first message of a MySQL or MariaDB server, which has its version. It sends nothing.
 */
#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "coordinator/txadmin/dev/dev.h"

enum { GREETING_TIMEOUT_S = 3, GREETING_SIZE = 256 };

static bool greets_as_mariadb(const struct sockaddr *address, socklen_t length)
{
    const struct timeval timeout = {.tv_sec = GREETING_TIMEOUT_S};
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char greeting[GREETING_SIZE];
    ssize_t n = 0;

    if (fd < 0)
        return false;
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout); /* also limits connect() */
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (connect(fd, address, length) == 0)
        n = read(fd, greeting, sizeof greeting);
    close(fd);
    return n > 0 && memmem(greeting, (size_t)n, "MariaDB", strlen("MariaDB")) != NULL;
}

bool dev_greets_as_mariadb(const char *settings)
{
    char place[SETUP_TEXT_SIZE], port[SETUP_TEXT_SIZE];
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    struct addrinfo *addresses;
    bool is_mariadb = false;

    if (setup_find_pair(settings, "unix_socket", NULL, place) != NULL) {
        snprintf(local.sun_path, sizeof local.sun_path, "%.*s", (int)sizeof local.sun_path - 1, place);
        return greets_as_mariadb((const struct sockaddr *)&local, sizeof local);
    }
    if (getaddrinfo(setup_find_pair(settings, "host", "", place),
                    setup_find_pair(settings, "port", "3306", port),
                    &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &addresses) != 0)
        return false;
    for (const struct addrinfo *a = addresses; a != NULL && !is_mariadb; a = a->ai_next)
        is_mariadb = greets_as_mariadb(a->ai_addr, a->ai_addrlen);
    freeaddrinfo(addresses);
    return is_mariadb;
}
