/* rm_mariadb: MariaDB (10.6 or later) as a resource manager. rm_mariadb_impl.h has what its files share. */
#ifndef ASSENT_RM_MARIADB_H
#define ASSENT_RM_MARIADB_H

#include "participant/rm/rm.h"

extern const struct rm_ops rm_mariadb_ops;

#endif
