/* delay INTERFACE ROUND_TRIP_US FORCED_WRITE_US COMMAND…: runs a command with a slow network and a slow disk.
 * `run` makes the network.
 *
 * Both delays act below the system calls, so they are the same for every language and library. One thread
 * returns each packet that reaches the interface. Another answers each fsync() and fdatasync() in the kernel's
 * place, so nothing is really forced. Neither delay limits how many packets or writes are under way.
 *
 * The file $DISTANCE_FORCED_WRITES holds the number of forced writes so far, as a native 64-bit integer. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/seccomp.h>
#include <net/if.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "libtx/txbench/bench.h"

enum { FRAME_BYTES = 1 << 17, QUEUE_BYTES = 1 << 24, WRITES_MAX = 1024, PROBES = 101, NS = 1000000000 };

static int packets, listener, counter_file, probe_socket;
static _Atomic int64_t one_way_ns, write_ns;
static _Atomic uint64_t *forced_writes;

static _Noreturn void fail(const char *what, const char *why)
{
    fprintf(stderr, "delay: %s: %s\n", what, why);
    _exit(1);
}

static int check(long result, const char *what)
{
    if (result < 0)
        fail(what, strerror(errno));
    return (int)result;
}

static int64_t to_ns(struct timespec t)
{
    return (int64_t)t.tv_sec * NS + t.tv_nsec;
}

static struct timespec from_ns(int64_t ns)
{
    return (struct timespec){ns / NS, ns % NS};
}

/* Uses the clock of the packets' timestamps. */
static int64_t now_ns(void)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return to_ns(t);
}

/* Only root gets the priority. Without it, busy processors make the delays longer. */
static void make_punctual(void)
{
    prctl(PR_SET_TIMERSLACK, 1);
    pthread_setschedparam(pthread_self(), SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
}

/* The network */

/* PACKET_VNET_HDR keeps a frame's offloads, so nobody has to compute a checksum. */
static void open_packets(const char *interface)
{
    const struct sockaddr_ll address = {.sll_family = AF_PACKET,
                                        .sll_protocol = htons(ETH_P_IP),
                                        .sll_ifindex = (int)if_nametoindex(interface)};
    const int on = 1, bytes = QUEUE_BYTES;

    packets = check(socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0), "cannot open a packet socket");
    check(setsockopt(packets, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on), "PACKET_VNET_HDR");
    check(setsockopt(packets, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof on), "SO_TIMESTAMPNS");
    if (setsockopt(packets, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes) != 0)
        check(setsockopt(packets, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes), "SO_RCVBUF");
    check(bind(packets, (const struct sockaddr *)&address, sizeof address), interface);
}

/* Leaves later packets in the socket while it sleeps. Their timestamps say when they are due. */
static void *return_packets(void *unused)
{
    static char frame[FRAME_BYTES];

    make_punctual();
    for (;;) {
        _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct timespec))];
        struct iovec part = {frame, sizeof frame};
        struct msghdr m = {
            .msg_iov = &part, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
        size_t size = (size_t)check(recvmsg(packets, &m, 0), "cannot receive a packet");
        struct timespec sent, due;

        memcpy(&sent, CMSG_DATA((struct cmsghdr *)control), sizeof sent);
        due = from_ns(to_ns(sent) + one_way_ns);
        if (to_ns(due) > now_ns())
            clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &due, NULL);
        check(send(packets, frame, size, 0), "cannot return a packet");
    }
    return unused;
}

static unsigned count_lost_packets(void)
{
    struct tpacket_stats stats;

    check(getsockopt(packets, SOL_PACKET, PACKET_STATISTICS, &stats, &(socklen_t){sizeof stats}), "statistics");
    return stats.tp_drops;
}

/* The disk */

/* The filter holds for this process and its descendants. */
static void intercept_forced_writes(void)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {sizeof code / sizeof *code, code};

    check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "PR_SET_NO_NEW_PRIVS");
    listener = check(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                             SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW, &program),
                     "cannot intercept fsync() with seccomp");
}

static void open_counter(void)
{
    char path[4096];

    snprintf(path, sizeof path, "%s/forced-writes", getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    counter_file = check(open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600), path);
    check(ftruncate(counter_file, sizeof *forced_writes), path);
    forced_writes = mmap(NULL, sizeof *forced_writes, PROT_READ | PROT_WRITE, MAP_SHARED, counter_file, 0);
    check(forced_writes == MAP_FAILED ? -1 : 0, path);
    setenv("DISTANCE_FORCED_WRITES", path, 1);
}

/* Ignores a failed ioctl(), which means that a signal has interrupted the caller. It then calls again. */
static void *answer_forced_writes(void *unused)
{
    static struct {
        uint64_t id;
        int64_t due_ns;
    } ring[WRITES_MAX];
    size_t first = 0, end = 0;

    make_punctual();
    for (;;) {
        struct pollfd asked = {listener, end - first < WRITES_MAX ? POLLIN : 0, 0};
        int64_t left_ns = first == end ? NS : ring[first % WRITES_MAX].due_ns - now_ns();
        struct timespec left = from_ns(left_ns);
        struct seccomp_notif call = {0};

        if (left_ns <= 0) {
            ++*forced_writes;
            ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND,
                  &(struct seccomp_notif_resp){.id = ring[first++ % WRITES_MAX].id});
        } else if (ppoll(&asked, 1, &left, NULL) > 0 && ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) {
            ring[end % WRITES_MAX].id = call.id;
            ring[end++ % WRITES_MAX].due_ns = now_ns() + write_ns;
        }
    }
    return unused;
}

/* Calibration */

static void open_probe_socket(void)
{
    struct sockaddr_in self = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    probe_socket = check(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), "socket");
    check(bind(probe_socket, (struct sockaddr *)&self, sizeof self), "bind");
    check(getsockname(probe_socket, (struct sockaddr *)&self, &(socklen_t){sizeof self}), "getsockname");
    check(connect(probe_socket, (struct sockaddr *)&self, sizeof self), "connect");
    check(setsockopt(probe_socket, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){10, 0}, sizeof(struct timeval)),
          "SO_RCVTIMEO");
}

static void probe_one_way(void)
{
    char byte = 0;

    check(send(probe_socket, &byte, 1, 0), "cannot send to 127.0.0.1");
    check(recv(probe_socket, &byte, 1, 0), "a packet to 127.0.0.1 has not come back");
}

static void probe_forced_write(void)
{
    check(fdatasync(counter_file), "fdatasync");
}

/* Shortens a delay by the time that threads take to wake up. A busy machine can at most halve it. */
static void calibrate(_Atomic int64_t *delay_ns, void (*probe)(void))
{
    int64_t aim_ns = *delay_ns, excess_ns;
    double took_ns[PROBES];

    for (size_t i = 0; i < PROBES; i++) {
        int64_t start_ns = now_ns();

        probe();
        took_ns[i] = (double)(now_ns() - start_ns);
    }
    excess_ns = (int64_t)bench_median(took_ns, PROBES) - aim_ns;
    if (excess_ns < 0)
        fail("the delay has no effect", "start this program with tests/bench/distance/run");
    *delay_ns -= excess_ns < aim_ns / 2 ? excess_ns : aim_ns / 2;
}

static int run_command(char **argv)
{
    pid_t pid = check(fork(), "fork");
    int status;

    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        execvp(argv[0], argv);
        fail(argv[0], strerror(errno));
    }
    check(waitpid(pid, &status, 0), "waitpid");
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

int main(int argc, char **argv)
{
    pthread_t network, disk;
    int code;

    if (argc < 5)
        fail("usage", "delay INTERFACE ROUND_TRIP_US FORCED_WRITE_US COMMAND...");
    one_way_ns = strtol(argv[2], NULL, 10) * 1000 / 2;
    write_ns = strtol(argv[3], NULL, 10) * 1000;
    open_packets(argv[1]);
    open_probe_socket();
    open_counter();
    intercept_forced_writes();
    if (pthread_create(&network, NULL, return_packets, NULL) != 0 ||
        pthread_create(&disk, NULL, answer_forced_writes, NULL) != 0)
        fail("pthread_create", "cannot start a thread");
    calibrate(&one_way_ns, probe_one_way);
    calibrate(&write_ns, probe_forced_write);

    code = run_command(argv + 4);
    if (count_lost_packets() > 0)
        fail("packets were lost, so the figures are too low", "raise net.core.rmem_max");
    return code;
}
