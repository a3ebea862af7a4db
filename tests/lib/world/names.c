/* names: enters private namespaces, and mounts a hosts file and a resolver configuration of its own. */
#include "tests/lib/world/names.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/lib/world/world.h"

enum { PENDING_LIMIT = 256 };

struct query {
    struct sockaddr_in from;
    size_t len;
    unsigned char bytes[NS_PACKETSZ];
};

static struct query queries[PENDING_LIMIT]; /* a ring, in which those from `answered` to `asked` are pending */
static int hosts = -1, server = -1;
static unsigned asked, answered;
static char why[256];

static const char *cannot(const char *what)
{
    snprintf(why, sizeof why, "cannot %s: %s", what, strerror(errno));
    return why;
}

/* Mounts a temporary file over `path`, for this process and its children. The file is unlinked, so it leaves
 * nothing behind. */
static int put_over(const char *path, const char *text)
{
    char name[] = "/tmp/assent-names-XXXXXX";
    int fd = mkostemp(name, O_CLOEXEC);
    bool done = fd >= 0 && fchmod(fd, 0644) == 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text) &&
                mount(name, path, NULL, MS_BIND, NULL) == 0;

    if (fd >= 0)
        unlink(name);
    return done ? fd : -1;
}

/* Checks that namespaces are allowed. It uses a child, because world_private_mounts() exits if they are not. */
static bool may_leave(void)
{
    int status = -1;
    pid_t child = fork();

    if (child == 0)
        _exit(unshare(CLONE_NEWNS | CLONE_NEWNET | (geteuid() != 0 ? CLONE_NEWUSER : 0)) == 0 ? 0 : errno);
    if (child < 0 || waitpid(child, &status, 0) != child || !WIFEXITED(status))
        return false;
    errno = WEXITSTATUS(status);
    return errno == 0;
}

static bool raise_loopback(void)
{
    struct ifreq r = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_RUNNING};
    int s = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool done = s >= 0 && ioctl(s, SIOCSIFFLAGS, &r) == 0;

    if (s >= 0)
        close(s);
    return done;
}

static bool open_server(void)
{
    const struct sockaddr_in a = {
        .sin_family = AF_INET, .sin_port = htons(53), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    server = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return server >= 0 && bind(server, (const struct sockaddr *)&a, sizeof a) == 0;
}

const char *names_open(void)
{
    char settings[128];

    snprintf(settings, sizeof settings, "nameserver 127.0.0.1\noptions timeout:%d attempts:1\n", NAMES_ASKED_S);
    if (!may_leave())
        return cannot("make namespaces");
    world_private_mounts();
    if (unshare(CLONE_NEWNET) != 0)
        return cannot("make a network namespace");
    if (!raise_loopback())
        return cannot("bring the loopback interface up");
    if (!open_server())
        return cannot("listen as a name server");
    if (put_over("/etc/resolv.conf", settings) < 0 ||
        put_over("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n") < 0)
        return cannot("replace the resolver's settings");
    hosts = put_over("/etc/hosts", "");
    return hosts >= 0 ? NULL : cannot("replace /etc/hosts");
}

/* Overwrites the file in one step, padded with empty lines. A look-up that met an empty file would hang. */
void names_set(const char *lines)
{
    char page[2048];

    if (strlen(lines) >= sizeof page)
        abort();
    memset(page, '\n', sizeof page);
    memcpy(page, lines, strlen(lines));
    if (pwrite(hosts, page, sizeof page, 0) != (ssize_t)sizeof page)
        abort();
}

static void receive_queries(void)
{
    struct query q = {0};
    socklen_t size = sizeof q.from;
    ssize_t n;

    while ((n = recvfrom(server, q.bytes, sizeof q.bytes, 0, (struct sockaddr *)&q.from, &size)) > 0) {
        q.len = (size_t)n;
        queries[asked++ % PENDING_LIMIT] = q;
    }
    if (asked - answered > PENDING_LIMIT)
        answered = asked - PENDING_LIMIT;
}

unsigned names_asked(void)
{
    receive_queries();
    return asked;
}

bool names_is_pending(const char *label)
{
    receive_queries();
    for (unsigned i = answered; i < asked; i++) {
        const struct query *q = &queries[i % PENDING_LIMIT];

        if (memmem(q->bytes, q->len, label, strlen(label)) != NULL)
            return true;
    }
    return false;
}

/* A reply repeats the query, which ends with its type and class (RFC 1035, section 4.1). */
static void answer(const struct query *q, const char *address)
{
    /* A pointer to the query's name, the type, the class, the time to live and the address's length. */
    static const unsigned char record[] = {NS_CMPRSFLGS, NS_HFIXEDSZ, 0, ns_t_a, 0, ns_c_in, 0, 0, 0, 0, 0,
                                           NS_INADDRSZ};
    union {
        HEADER header;
        unsigned char bytes[NS_PACKETSZ + sizeof record + NS_INADDRSZ];
    } reply;
    size_t len = q->len;

    memcpy(reply.bytes, q->bytes, len);
    reply.header.qr = 1;
    reply.header.ra = 1;
    reply.header.rcode = address == NULL ? ns_r_nxdomain : ns_r_noerror;
    if (address != NULL && q->bytes[len - NS_QFIXEDSZ + 1] == ns_t_a) {
        reply.header.ancount = htons(1);
        memcpy(reply.bytes + len, record, sizeof record);
        inet_pton(AF_INET, address, reply.bytes + len + sizeof record);
        len += sizeof record + NS_INADDRSZ;
    }
    sendto(server, reply.bytes, len, 0, (const struct sockaddr *)&q->from, sizeof q->from);
}

void names_answer(const char *address)
{
    receive_queries();
    for (; answered < asked; answered++)
        answer(&queries[answered % PENDING_LIMIT], address);
}
