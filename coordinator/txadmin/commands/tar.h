/* tar: writes regular files as a POSIX ustar archive. The caller checks the stream for errors. */
#ifndef ASSENT_TXADMIN_TAR_H
#define ASSENT_TXADMIN_TAR_H

#include <stdio.h>

enum { TAR_NAME_SIZE = 100 };

/* Adds a file that only its owner can read. The name must fit into TAR_NAME_SIZE, and the data into 8 GiB. */
void tar_add(FILE *f, const char *name, const void *data, size_t size);
void tar_end(FILE *f);

#endif
