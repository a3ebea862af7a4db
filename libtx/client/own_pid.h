/* own_pid: getpid() without a system call, because every public function checks for fork(). */
#ifndef ASSENT_LIBTX_CLIENT_OWN_PID_H
#define ASSENT_LIBTX_CLIENT_OWN_PID_H

#include <sys/types.h>

pid_t own_pid(void);

#endif
