/* programs: runs the databases' clients and starts the daemons. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/txadmin/setup/setup.h"

enum { DAEMON_POLL_MS = 20, LOG_END_LINES = 3 };

int setup_find_file(const char *installed, const char *built, const char *name, char out[PATH_MAX],
                    struct tx_error *e)
{
    const char *const places[] = {installed, built}, *directory;
    char self[PATH_MAX], path[2 * PATH_MAX];

    if (realpath("/proc/self/exe", self) == NULL)
        return err_set(e, TX_EIO, "cannot read /proc/self/exe: %s", strerror(errno));
    directory = dirname(self);
    for (size_t i = 0; i < 2; i++) {
        snprintf(path, sizeof path, "%s/%s/%s", directory, places[i], name);
        if (realpath(path, out) != NULL)
            return TX_OK;
    }
    return err_set(e, TX_ENOTFOUND,
                   "%s is not in %s/%s. Install assent-coordinator, assent-agent and assent-tools", name,
                   directory, installed);
}

static int spawn_program(pid_t *pid, const char *const *argv, int input, int output)
{
    posix_spawn_file_actions_t actions;
    int error = posix_spawn_file_actions_init(&actions);

    if (error != 0)
        return error;
    error = posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
    if (error == 0)
        error = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    if (error == 0)
        error = posix_spawnp(pid, argv[0], &actions, NULL, (char *const *)argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

int setup_run_into(FILE *output, const char *const *argv, FILE *input, struct tx_error *e)
{
    pid_t pid = 0;
    int status, error = spawn_program(&pid, argv, fileno(input != NULL ? input : stdin), fileno(output));

    if (error != 0)
        return err_set(e, TX_EIO, "cannot run %s: %s", argv[0],
                       error == ENOENT ? "it is not installed" : strerror(error));
    if (waitpid(pid, &status, 0) != pid || status != 0)
        return err_set(e, TX_EREFUSED, "the command failed with the message above");
    return TX_OK;
}

int setup_run_program(const struct setup *s, const char *const *argv, FILE *input, struct tx_error *e)
{
    return setup_run_into(s->progress, argv, input, e);
}

FILE *setup_capture_program(const char *const *argv, FILE *input)
{
    FILE *output = tmpfile();

    if (output == NULL)
        return NULL;
    if (setup_run_into(output, argv, input, NULL) == TX_OK && fseek(output, 0, SEEK_SET) == 0)
        return output;
    fclose(output);
    return NULL;
}

bool setup_is_installed(const char *program)
{
    FILE *f = setup_capture_program((const char *const[]){program, "--version", NULL}, NULL);

    return f != NULL && fclose(f) == 0;
}

bool setup_detach(const char *log_path)
{
    int log = open(log_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);

    return log >= 0 && null >= 0 && setsid() >= 0 && dup2(null, STDIN_FILENO) >= 0 &&
           dup2(log, STDOUT_FILENO) >= 0 && dup2(log, STDERR_FILENO) >= 0;
}

bool setup_end_with_parent(pid_t parent, int number)
{
    return prctl(PR_SET_PDEATHSIG, number) == 0 && getppid() == parent;
}

void setup_print_log_end(const struct setup *s, const char *path)
{
    char lines[LOG_END_LINES][SETUP_TEXT_SIZE] = {""};
    FILE *f = fopen(path, "re");
    size_t n = 0;

    if (f == NULL)
        return;
    while (fgets(lines[n % LOG_END_LINES], sizeof *lines, f) != NULL)
        n++;
    fclose(f);
    for (size_t i = 0; i < LOG_END_LINES; i++)
        fputs(lines[(n + i) % LOG_END_LINES], s->progress);
}

/* The daemons' units have no start timeout, so systemctl runs under timeout(1). */
int setup_run_systemctl(const struct setup *s, const char *verb, const char *unit, struct tx_error *e)
{
    char seconds[16];
    const char *const argv[] = {"timeout", "--foreground", seconds, "systemctl", verb, unit, NULL};

    snprintf(seconds, sizeof seconds, "%u", (s->start_timeout_ms + 999) / 1000);
    return setup_run_program(s, argv, NULL, e);
}

static int start_unit(const struct setup *s, const char *daemon, bool restart, struct tx_error *e)
{
    const char *const enable[] = {"systemctl", "--quiet", "enable", daemon, NULL};
    const char *const launch[] = {"systemctl", "--no-block", "start", daemon, NULL};

    if (s->skips_readiness)
        return setup_run_program(s, launch, NULL, e);
    if (setup_run_program(s, enable, NULL, e) != TX_OK ||
        setup_run_systemctl(s, restart ? "restart" : "start", daemon, e) != TX_OK)
        return err_set(e, TX_EREFUSED,
                       "%s did not start. Find the cause with \"sudo journalctl -u %s\", then run setup again",
                       daemon, daemon);
    return TX_OK;
}

/* Without systemd, a daemon runs as a background process. It holds a lock on its pid file, so a stale file
 * never makes setup signal an unrelated process. */

struct background {
    char program[PATH_MAX], config[PATH_MAX], log[PATH_MAX];
    pid_t parent; /* the daemon ends with this process; 0: it stays */
    int pid_file;
    int ready_socket; /* receives the notifications that are meant for systemd */
};

/* Returns 0 if the daemon does not run. */
static pid_t running_pid(int pid_file)
{
    struct flock lock = {.l_type = F_WRLCK};

    return fcntl(pid_file, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid > 0 ? lock.l_pid : 0;
}

static int stop_background(const struct setup *s, const char *daemon, struct tx_error *e)
{
    pid_t pid = setup_find_daemon(s, daemon);

    if (pid != 0)
        kill(pid, SIGTERM);
    for (unsigned ms = 0; (pid = setup_find_daemon(s, daemon)) != 0; ms += DAEMON_POLL_MS) {
        if (ms >= s->start_timeout_ms)
            return err_set(e, TX_EBUSY, "%s does not stop. End process %d, then run setup again", daemon, pid);
        poll(NULL, 0, DAEMON_POLL_MS);
    }
    return TX_OK;
}

/* Binds the socket to an abstract name that the kernel chooses, and exports it as NOTIFY_SOCKET. */
static bool announce_socket(int fd)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t length = sizeof address;

    if (bind(fd, (struct sockaddr *)&address, sizeof address.sun_family) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &length) != 0)
        return false;
    address.sun_path[0] = '@';
    return setenv("NOTIFY_SOCKET", address.sun_path, 1) == 0;
}

/* Runs in the child after fork(). The parent has threads, so only async-signal-safe calls are allowed here. */
static _Noreturn void become_daemon(const struct background *b)
{
    if (setup_detach(b->log) && (b->parent == 0 || setup_end_with_parent(b->parent, SIGKILL)) &&
        fcntl(b->pid_file, F_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0)
        execl(b->program, b->program, "--config", b->config, (char *)NULL);
    _exit(EXIT_FAILURE);
}

static bool becomes_ready(const struct setup *s, const struct background *b, pid_t pid)
{
    for (unsigned ms = 0; ms < s->start_timeout_ms && waitpid(pid, NULL, WNOHANG) == 0; ms += DAEMON_POLL_MS) {
        char message[sizeof "READY=1"] = "";

        poll(&(struct pollfd){.fd = b->ready_socket, .events = POLLIN}, 1, DAEMON_POLL_MS);
        if (recv(b->ready_socket, message, sizeof message - 1, MSG_DONTWAIT) > 0 &&
            strcmp(message, "READY=1") == 0)
            return true;
    }
    return false;
}

static int restart_background(const struct setup *s, const struct background *b, const char *daemon,
                              struct tx_error *e)
{
    pid_t pid;

    if (stop_background(s, daemon, e) != TX_OK)
        return e->code;
    pid = announce_socket(b->ready_socket) && ftruncate(b->pid_file, 0) == 0 ? fork() : -1;
    if (pid < 0)
        return err_set(e, TX_EIO, "cannot start %s: %s", daemon, strerror(errno));
    if (pid == 0)
        become_daemon(b);
    if ((s->skips_readiness || becomes_ready(s, b, pid)) && dprintf(b->pid_file, "%d\n", pid) > 0)
        return TX_OK;
    stop_background(s, daemon, e);
    setup_print_log_end(s, b->log);
    if (s->is_temporary)
        return err_set(e, TX_EREFUSED, "%s did not start. Correct the cause above, then try again", daemon);
    return err_set(e, TX_EREFUSED, "%s did not start. Correct the cause, then run setup again. Its log is %s",
                   daemon, b->log);
}

static int start_background(const struct setup *s, const char *daemon, bool restart, struct tx_error *e)
{
    struct background b = {.parent = s->is_temporary ? getpid() : 0};
    char pid_path[PATH_MAX];
    int rc = setup_find_file("../sbin", ".", daemon, b.program, e);

    snprintf(b.config, sizeof b.config, "%s/%s.conf", s->directory, daemon);
    snprintf(b.log, sizeof b.log, "%s/%s.log", s->directory, daemon);
    snprintf(pid_path, sizeof pid_path, "%s/%s.pid", s->directory, daemon);
    b.pid_file = open(pid_path, O_RDWR | O_CREAT, 0600); /* the daemon inherits this descriptor */
    if (b.pid_file < 0)
        return err_set(e, TX_EIO, "cannot write %s: %s", pid_path, strerror(errno));
    b.ready_socket = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (rc == TX_OK && (restart || running_pid(b.pid_file) == 0))
        rc = restart_background(s, &b, daemon, e);
    close(b.ready_socket);
    close(b.pid_file);
    return rc;
}

long setup_find_pid(const struct setup *s, const char *daemon)
{
    const char *const show[] = {"systemctl", "show", "--property=MainPID", "--value", daemon, NULL};
    char line[32];
    long pid = 0;
    FILE *f;

    if (!s->is_system)
        return setup_find_daemon(s, daemon);
    f = setup_capture_program(show, NULL);
    if (f == NULL)
        return 0;
    if (fgets(line, sizeof line, f) != NULL)
        pid = strtol(line, NULL, 10);
    fclose(f);
    return pid;
}

int setup_start_daemon(const struct setup *s, const char *daemon, bool restart, struct tx_error *e)
{
    fprintf(s->progress, restart || setup_find_pid(s, daemon) == 0 ? "Starting %s\n" : "%s keeps running\n",
            daemon);
    return (s->is_system ? start_unit : start_background)(s, daemon, restart, e);
}

int setup_stop_daemon(const struct setup *s, const char *daemon, struct tx_error *e)
{
    const char *const stop[] = {"systemctl", "stop", daemon, NULL};

    if (!s->is_system)
        return stop_background(s, daemon, e);
    if (setup_run_program(s, stop, NULL, e) != TX_OK)
        return err_set(e, TX_EREFUSED, "%s did not stop. Correct the cause above, then run setup again",
                       daemon);
    return TX_OK;
}

pid_t setup_find_daemon(const struct setup *s, const char *daemon)
{
    char path[PATH_MAX];
    pid_t pid;
    int fd;

    snprintf(path, sizeof path, "%s/%s.pid", s->directory, daemon);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    pid = running_pid(fd);
    close(fd);
    return pid;
}

void setup_kill_daemon(const struct setup *s, const char *daemon)
{
    pid_t pid = setup_find_daemon(s, daemon);

    if (pid != 0 && kill(pid, SIGKILL) == 0)
        waitpid(pid, NULL, 0);
}
