/* etcd: an etcd server in a world. $ASSENT_ETCD is the directory of its programs. */
#ifndef ASSENT_TESTS_ETCD_H
#define ASSENT_TESTS_ETCD_H

#include "tests/lib/world/world.h"

const char *etcd_program(const char *name, char out[WORLD_PATH_SIZE]);
/* Starts one node with the default settings. Returns its port for clients. */
unsigned etcd_start(struct world *w);

#endif
