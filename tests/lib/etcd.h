/* etcd: a group of etcd servers in a world, to compare with. $ASSENT_ETCD is the directory of its programs. */
#ifndef ASSENT_TESTS_ETCD_H
#define ASSENT_TESTS_ETCD_H

#include "tests/lib/world.h"

const char *etcd_program(const char *name, char out[WORLD_PATH_SIZE]);
/* Starts one to three nodes with the default settings. Returns the leader's port for clients. */
unsigned etcd_start(struct world *w, unsigned nodes);

#endif
