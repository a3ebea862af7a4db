/* probe: prints why the coordinator would refuse the installed libraft, or nothing. The build runs it. */
#include <stdio.h>

#include "coordinator/raft/library_check.h"

int main(void)
{
    struct tx_error e;

    if (library_check_raft(&e) != 0)
        puts(e.msg);
    return 0;
}
