/* exec: txadmin exec, which runs one transaction of remote statements as a client of libtx. */
#ifndef ASSENT_TXADMIN_EXEC_EXEC_H
#define ASSENT_TXADMIN_EXEC_EXEC_H

#include "coordinator/txadmin/txadmin.h"

/* Only EXIT_DONE and EXIT_UNKNOWN can leave anything committed. */
enum exit_status cmd_exec(const struct arguments *a);

#endif
