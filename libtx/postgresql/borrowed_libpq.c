/* borrowed_libpq: see borrowed_libpq.h. */
#include "libtx/postgresql/borrowed_libpq.h"

#include <dlfcn.h>
#include <stddef.h>
#include <string.h>

#include "libtx/shared/util/err.h"

#define LIBPQ_SYMBOL(type, name, ...) {"PQ" #name, offsetof(struct libpq, name)},

static const struct {
    const char *name;
    size_t offset;
} libpq_symbols[] = {LIBPQ_FUNCTIONS(LIBPQ_SYMBOL)};

/* A name in the program's global scope, as from LD_PRELOAD, may hide that of the module's own dependency. */
static int libpq_look_up(struct libpq *pq, void *module, void *program, struct tx_error *e)
{
    for (size_t i = 0; i < sizeof libpq_symbols / sizeof *libpq_symbols; i++) {
        const char *name = libpq_symbols[i].name;
        void *own = dlsym(module, name), *global = dlsym(program, name);

        if (own == NULL)
            return err_set(e, TX_EREFUSED, "it has no %s()", name);
        if (global != NULL && global != own)
            return err_set(e, TX_EREFUSED, "another library may hide its %s()", name);
        memcpy((char *)pq + libpq_symbols[i].offset, &own, sizeof own);
    }
    pq->pipelineStatus = (int (*)(const void *))dlsym(module, "PQpipelineStatus");
    return TX_OK;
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
