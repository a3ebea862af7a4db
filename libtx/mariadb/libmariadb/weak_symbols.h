/* weak_symbols: declares libmariadb's functions as weak symbols, so that libtx need not be linked with that
 * library. A program that enlists a MYSQL has it anyway, and a program that uses only PostgreSQL does not need
 * it. This folder's files include this header instead of mysql.h.
 */
#ifndef ASSENT_LIBTX_MARIADB_WEAK_SYMBOLS_H
#define ASSENT_LIBTX_MARIADB_WEAK_SYMBOLS_H

#include <errmsg.h>
#include <mysql.h>

#pragma weak mariadb_connection
#pragma weak mariadb_reconnect
#pragma weak mysql_autocommit
#pragma weak mysql_close
#pragma weak mysql_errno
#pragma weak mysql_error
#pragma weak mysql_fetch_row
#pragma weak mysql_field_count
#pragma weak mysql_free_result
#pragma weak mysql_get_optionv
#pragma weak mysql_get_server_info
#pragma weak mysql_get_server_version
#pragma weak mysql_get_socket
#pragma weak mysql_get_ssl_cipher
#pragma weak mysql_init
#pragma weak mysql_next_result
#pragma weak mysql_num_fields
#pragma weak mysql_options
#pragma weak mysql_optionsv
#pragma weak mysql_read_query_result
#pragma weak mysql_real_connect
#pragma weak mysql_real_connect_cont
#pragma weak mysql_real_connect_start
#pragma weak mysql_send_query
#pragma weak mysql_sqlstate
#pragma weak mysql_stmt_close
#pragma weak mysql_stmt_error
#pragma weak mysql_stmt_init
#pragma weak mysql_store_result
#pragma weak mysql_thread_id

#endif
