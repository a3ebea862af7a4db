/* budgets: measures on the wire what a transfer, one write and one read cost, and compares that with the table
 * in budgets.c. A failed check ends the test (cmocka). */
#ifndef ASSENT_TESTS_DRIVERS_BUDGETS_H
#define ASSENT_TESTS_DRIVERS_BUDGETS_H

#include "tests/e2e/drivers/requests.h"

enum workload { WORK_TRANSFER, WORK_WRITE, WORK_READ, WORKLOADS };

/* `run` commits one transaction. The last two workloads use only the database of the first meter. */
void budgets_assert(const char *path, struct request_meter *const meters[2],
                    void (*run)(void *arg, enum workload workload), void *arg);

#endif
