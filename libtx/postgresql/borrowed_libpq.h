/* borrowed_libpq: the functions of the libpq that the caller's driver has loaded. A process may have several
 * copies, and a connection works only with its own. libtx-core builds without libpq's headers, so this repeats
 * the part of their binary interface that it needs. */
#ifndef ASSENT_LIBTX_POSTGRESQL_BORROWED_LIBPQ_H
#define ASSENT_LIBTX_POSTGRESQL_BORROWED_LIBPQ_H

#include "libtx/libtx.h"

enum { LIBPQ_COMMAND_OK = 1, LIBPQ_TUPLES_OK = 2, LIBPQ_FATAL_ERROR = 7 };
enum { LIBPQ_IDLE, LIBPQ_ACTIVE, LIBPQ_INTRANS, LIBPQ_INERROR };
enum { LIBPQ_CONNRESET = 1, LIBPQ_CONNDESTROY = 2, LIBPQ_RESULTCREATE = 3 };
enum { LIBPQ_SQLSTATE = 'C', LIBPQ_MESSAGE = 'M', LIBPQ_SEVERITY = 'V' };

struct libpq_result_event {
    void *pgconn;
    void *result;
};

typedef int libpq_event_proc(int id, void *info, void *arg);
typedef void libpq_receiver(void *arg, const void *notice);

#define LIBPQ_FUNCTIONS(X)                                                      \
    X(int, backendPID, const void *)                                            \
    X(void, clear, void *)                                                      \
    X(char *, cmdStatus, void *)                                                \
    X(void *, connectStart, const char *)                                       \
    X(int, consumeInput, void *)                                                \
    X(char *, errorMessage, const void *)                                       \
    X(void, finish, void *)                                                     \
    X(int, flush, void *)                                                       \
    X(void *, getResult, void *)                                                \
    X(char *, getvalue, const void *, int, int)                                 \
    X(void *, instanceData, const void *, libpq_event_proc *)                   \
    X(int, isBusy, void *)                                                      \
    X(int, libVersion, void)                                                    \
    X(int, nfields, const void *)                                               \
    X(int, ntuples, const void *)                                               \
    X(const char *, parameterStatus, const void *, const char *)                \
    X(int, registerEventProc, void *, libpq_event_proc *, const char *, void *) \
    X(char *, resultErrorField, const void *, int)                              \
    X(int, resultStatus, const void *)                                          \
    X(int, sendQuery, void *, const char *)                                     \
    X(int, setInstanceData, void *, libpq_event_proc *, void *)                 \
    X(libpq_receiver *, setNoticeReceiver, void *, libpq_receiver *, void *)    \
    X(int, socket, const void *)                                                \
    X(int, transactionStatus, const void *)

#define LIBPQ_MEMBER(type, name, ...) type (*name)(__VA_ARGS__);

struct libpq {
    LIBPQ_FUNCTIONS(LIBPQ_MEMBER)
    int (*pipelineStatus)(const void *); /* NULL before libpq 14 */
};

/* Looks in `module` and its dependencies, and loads nothing. TX_EREFUSED: it is not certain that the module
 * calls a libpq of this version. */
int libpq_borrow(struct libpq *pq, const char *module, int version, struct tx_error *e);

#endif
