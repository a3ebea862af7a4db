/* fuzz_admin_group: the log and the group of the admin target, in the place of replog.h and group.h (ld --wrap:
 * FUZZ_WRAP in tests.mk) between its beginning and its end. */
#ifndef ASSENT_TESTS_FUZZ_ADMIN_GROUP_H
#define ASSENT_TESTS_FUZZ_ADMIN_GROUP_H

#include "coordinator/group/group.h"
#include "coordinator/raft/replog.h"
#include "tests/fuzz/fuzz.h"

/* Three nodes, of which one is silent and one has no vote; or, outside, none. */
void fuzz_group_begin(bool outside);
/* A change of membership that is under way ends, in one of the ways in which it can. False: there is none. */
bool fuzz_group_change(uint8_t how);
void fuzz_group_end(void);

#endif
