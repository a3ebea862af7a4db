/* client: a session of libtx, for the commands in which txadmin acts as an application. */
#ifndef ASSENT_TXADMIN_CLIENT_H
#define ASSENT_TXADMIN_CLIENT_H

#include "coordinator/txadmin/txadmin.h"
#include "libtx/libtx.h"

/* Like tx_client_open(). `options` supplies the timeouts, and `a` the addresses and keys. */
int client_open_as_application(const struct arguments *a, struct tx_client_options options, tx_client **out,
                               struct tx_error *e);
/* Returns the exit status for an error of libtx. */
enum exit_status client_exit_status(int code);

#endif
