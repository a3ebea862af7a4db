/*
 * fuzz_admin_group: replaces replog.h and group.h for the admin target, between fuzz_group_begin() and
 * fuzz_group_end(). See fuzz.mk.
 */
#ifndef ASSENT_TESTS_FUZZ_ADMIN_GROUP_H
#define ASSENT_TESTS_FUZZ_ADMIN_GROUP_H

#include "coordinator/group/group.h"
#include "coordinator/raft/replog.h"
#include "tests/fuzz/fuzz.h"

/* Sets up three nodes, of which one is silent and one has no vote. With `outside`, there are no members. */
void fuzz_group_begin(bool outside);
/* Ends the pending membership change with the result that `how` selects. Returns false if none is pending. */
bool fuzz_group_change(uint8_t how);
void fuzz_group_end(void);

#endif
