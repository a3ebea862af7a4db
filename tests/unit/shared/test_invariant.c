/* Tests of INVARIANT() as a release build compiles it. */
#define NDEBUG
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libtx/shared/util/invariant.h"
#include "tests/lib/test.h"

TEST(test_only_a_daemon_aborts)
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        (void)prctl(PR_SET_DUMPABLE, 0);
        (void)signal(SIGABRT, SIG_DFL);
        invariant_make_fatal();
        _exit(INVARIANT(getpid() == 0));
    }
    assert_false(INVARIANT(getpid() == 0));
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}
