/* bench_peer: starts the other transaction manager, and exchanges lines with it. */
#include "libtx/txbench/bench_peer.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Executes the peer's command in the child process. */
static void become(const char *command, const struct bench_setup *setup, int in, int out)
{
    char line[4096], accounts[16];

    snprintf(line, sizeof line, "exec %s \"$@\"", command);
    snprintf(accounts, sizeof accounts, "%u", setup->accounts);
    if (dup2(in, STDIN_FILENO) >= 0 && dup2(out, STDOUT_FILENO) >= 0)
        execl("/bin/sh", "sh", "-c", line, "sh", accounts, setup->conninfo[0], setup->conninfo[1],
              (char *)NULL);
    _exit(127);
}

bool bench_peer_open(struct bench_peer *p, const char *command, const struct bench_setup *setup)
{
    int to[2] = {-1, -1}, from[2] = {-1, -1};

    if (pipe2(to, O_CLOEXEC) != 0 || pipe2(from, O_CLOEXEC) != 0 || (p->pid = fork()) < 0) {
        fprintf(stderr, "txbench: cannot start the peer: %s\n", strerror(errno));
        p->pid = 0;
        return false;
    }
    if (p->pid == 0)
        become(command, setup, to[0], from[1]);
    close(to[0]);
    close(from[1]);
    p->to = fdopen(to[1], "w");
    p->from = fdopen(from[0], "r");
    return p->to != NULL && p->from != NULL;
}

bool bench_peer_run(struct bench_peer *p, unsigned clients, unsigned seconds, struct bench_figures *out)
{
    char line[256] = "";

    *out = (struct bench_figures){.per_second = 0};
    fprintf(p->to, "%u %u\n", clients, seconds);
    if (fflush(p->to) == 0 && fgets(line, sizeof line, p->from) != NULL &&
        sscanf(line, "%lf %lf %lf", &out->per_second, &out->p50_ms, &out->p99_ms) == 3 && out->per_second > 0)
        return true;
    line[strcspn(line, "\n")] = '\0';
    fprintf(stderr, "txbench: the peer answered \"%s\"; expected \"TRANSACTIONS/S P50-MS P99-MS\"\n", line);
    return false;
}

bool bench_peer_close(struct bench_peer *p)
{
    int status = 0;

    if (p->pid == 0)
        return true;
    if (p->to != NULL)
        fclose(p->to);
    if (p->from != NULL)
        fclose(p->from);
    if (waitpid(p->pid, &status, 0) == p->pid && status == 0)
        return true;
    fprintf(stderr, "txbench: the peer ended with %s %d\n", WIFSIGNALED(status) ? "signal" : "exit code",
            WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    return false;
}
