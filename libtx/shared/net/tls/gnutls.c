/* gnutls: loads the library, and finds its functions. */
#include "libtx/shared/net/tls/gnutls.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>

#define LIBRARY "libgnutls.so.30"
#define OLDEST_VERSION "3.6.14"

#define SYMBOL(result, name, parameters) {"gnutls_" #name, offsetof(struct gtls_library, name)},

static const struct symbol {
    const char *name;
    size_t offset;
} symbols[] = {GTLS_FUNCTIONS(SYMBOL) SYMBOL(, free, )};

struct gtls_library gtls;
static char failure[96]; /* empty: the library is loaded */

static bool find_symbols(void *library)
{
    for (size_t i = 0; i < sizeof symbols / sizeof *symbols; i++) {
        void **field = (void **)(void *)((char *)&gtls + symbols[i].offset);

        *field = dlsym(library, symbols[i].name);
        if (*field == NULL)
            return false;
    }
    return true;
}

/* Initializes GnuTLS a second time, after its own constructor. Otherwise its destructor would free its state at
 * exit, while our threads may still use it. */
static void load_once(void)
{
    void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);

    if (library == NULL)
        snprintf(failure, sizeof failure, "%s", dlerror());
    else if (!find_symbols(library) || gtls.check_version(OLDEST_VERSION) == NULL)
        snprintf(failure, sizeof failure, LIBRARY " is older than " OLDEST_VERSION);
    else if (gtls.global_init() != 0)
        snprintf(failure, sizeof failure, LIBRARY " fails to start");
}

int gtls_load(struct tx_error *e)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, load_once);
    if (*failure == '\0')
        return TX_OK;
    return err_set(e, TX_EIO,
                   "tls: needs GnuTLS (%s). Install the package libgnutls30 on Debian and Ubuntu, or gnutls "
                   "elsewhere",
                   failure);
}
