/* failover_faults: the rows of the failover measurement. */
#include <signal.h>

#include "tests/bench/failover.h"

const struct failover_fault failover_faults[FAILOVER_FAULTS] = {
    {"kill", "the leader is killed", 1, TARGET_LEADER, SIGKILL, VICTIM_NONE, 0},
    {"freeze", "the leader freezes", 1, TARGET_LEADER, SIGSTOP, VICTIM_NONE, 0},
    {"stop", "the leader is shut down", 1, TARGET_LEADER, SIGTERM, VICTIM_NONE, 0},
    {"transfer", "the leader hands over (`node transfer`)", 1, TARGET_LEADER, 0, VICTIM_NONE, 0},
    {"open", "a program is killed before its commit", 2, TARGET_NONE, 0, VICTIM_OPEN, SIGKILL},
    {"prepared", "a program is killed between prepare and decision", 2, TARGET_NONE, 0, VICTIM_PREPARED,
     SIGKILL},
    {"frozen", "a program freezes between prepare and decision", 4, TARGET_NONE, 0, VICTIM_PREPARED, SIGSTOP},
    {"decided", "a program is killed after the decision", 2, TARGET_NONE, 0, VICTIM_DECIDED, SIGKILL},
    {"remote", "a program is killed with open remote branches", 2, TARGET_NONE, 0, VICTIM_REMOTE, SIGKILL},
    {"caller", "a service's caller is killed after the service's vote", 4, TARGET_NONE, 0, VICTIM_CALLER,
     SIGKILL},
    {"both", "a program that has prepared is killed together with the leader", 4, TARGET_LEADER, SIGKILL,
     VICTIM_PREPARED, SIGKILL},
    {"lock", "a program is killed while it holds a named lock", 10, TARGET_NONE, 0, VICTIM_LOCK, SIGKILL},
    {"agent", "an agent is killed before its vote", 4, TARGET_AGENT, SIGKILL, VICTIM_REMOTE, SIGCONT},
    {"database", "a database is killed, and restarted at once", 4, TARGET_DATABASE, SIGKILL, VICTIM_NONE, 0},
};
