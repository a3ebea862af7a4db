/* descendants: finds a process's descendants in /proc, and signals them. */
#include "coordinator/txadmin/commands/descendants.h"

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/shared/util/buf.h"

/* Returns the parent's pid, or 0 if the process has ended. /proc/PID/stat begins with "pid (name) state
 * parent", and the name may contain any character. */
static pid_t parent_process(pid_t pid)
{
    char path[32], text[128];
    const char *end;
    FILE *f;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    f = fopen(path, "re");
    if (f == NULL)
        return 0;
    text[fread(text, 1, sizeof text - 1, f)] = '\0';
    fclose(f);
    end = strrchr(text, ')');
    return end == NULL || strlen(end) < 4 || end[2] == 'Z' ? 0 : (pid_t)strtol(end + 3, NULL, 10);
}

static bool descends_from(pid_t pid, pid_t root)
{
    do
        pid = parent_process(pid);
    while (pid > 0 && pid != root);
    return pid == root;
}

static void list_descendants(pid_t root, struct buf *pids)
{
    DIR *proc = opendir("/proc");

    if (proc == NULL)
        return;
    for (const struct dirent *e = readdir(proc); e != NULL; e = readdir(proc)) {
        pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);

        if (pid > 0 && getsid(pid) == getsid(0) && descends_from(pid, root))
            buf_put_u32(pids, (uint32_t)pid);
    }
    closedir(proc);
}

/* Lists all descendants before it signals any, because a parent that dies cuts its children off from the root.
 * The target gets the signal before them: a shell must not start its next command when it sees the current one
 * die. */
size_t descendants_signal(pid_t root, pid_t target, int number)
{
    struct buf pids;
    size_t reached;

    buf_init(&pids);
    list_descendants(root, &pids);
    reached = target != 0 && kill(target, number) == 0;
    for (size_t at = 0; at < pids.len; at += 4) {
        pid_t pid = (pid_t)le_get(pids.data + at, 4);

        if (target < 0 ? getpgid(pid) != -target : pid != target)
            reached += kill(pid, number) == 0;
    }
    buf_release(&pids);
    return reached;
}
