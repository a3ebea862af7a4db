/* borrowed_libpq: finds the functions of a driver's libpq with the dynamic linker. */
#include "libtx/postgresql/borrowed_libpq.h"

#include <dlfcn.h>
#include <stddef.h>

#include "libtx/shared/util/err.h"

/* A name in the program's global scope, as from LD_PRELOAD, may hide that of the module's own dependency. */
static void *libpq_find(void *module, void *program, const char *name, struct tx_error *e)
{
    void *own = dlsym(module, name), *global = dlsym(program, name);

    if (own == NULL)
        err_set(e, TX_EREFUSED, "it has no %s()", name);
    else if (global != NULL && global != own)
        err_set(e, TX_EREFUSED, "another library may hide its %s()", name);
    return own;
}

#define LIBPQ_FIND(type, name, ...) pq->name = (type(*)(__VA_ARGS__))libpq_find(module, program, "PQ" #name, e);

static int libpq_look_up(struct libpq *pq, void *module, void *program, struct tx_error *e)
{
    e->code = TX_OK;
    LIBPQ_FUNCTIONS(LIBPQ_FIND)
    pq->pipelineStatus = (int (*)(const void *))dlsym(module, "PQpipelineStatus");
    return pq->libVersion != NULL ? e->code : TX_EREFUSED;
}

int libpq_borrow(struct libpq *pq, const char *module, int version, struct tx_error *e)
{
    void *own = dlopen(module, RTLD_LAZY | RTLD_NOLOAD), *program = dlopen(NULL, RTLD_LAZY);
    struct tx_error why = {TX_EREFUSED, "it is not loaded"};
    int rc = own != NULL && program != NULL ? libpq_look_up(pq, own, program, &why) : TX_EREFUSED;

    if (rc == TX_OK && pq->libVersion() != version)
        rc = err_set(&why, TX_EREFUSED, "its libpq has version %d, not %d", pq->libVersion(), version);
    if (own != NULL)
        dlclose(own);
    if (program != NULL)
        dlclose(program);
    return rc == TX_OK ? rc : err_set(e, rc, "%.160s: %s", module, why.msg);
}
