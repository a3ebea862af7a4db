/* own_pid: caches the pid in a page that the kernel clears in a child. */
#include "libtx/client/own_pid.h"

#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

static _Atomic pid_t *cached; /* NULL: not available. Its value is 0 in a new process */

static void own_pid_forget(void)
{
    if (cached != NULL)
        *cached = 0;
}

/* The kernel clears the page in every child, also after _Fork() or clone(). The handler is for emulators that
 * accept the advice and ignore it. */
static void own_pid_set_up(void)
{
    void *page = mmap(NULL, sizeof *cached, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (page == MAP_FAILED)
        return;
    if (madvise(page, sizeof *cached, MADV_WIPEONFORK) == 0 && pthread_atfork(NULL, NULL, own_pid_forget) == 0)
        cached = page;
    else
        munmap(page, sizeof *cached);
}

pid_t own_pid(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, own_pid_set_up);
    if (cached == NULL)
        return getpid();
    if (*cached == 0)
        *cached = getpid();
    return *cached;
}
