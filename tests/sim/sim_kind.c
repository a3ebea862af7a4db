/* sim_kind: adds the kind of the simulated servers to the table of kinds. */
#include <string.h>

#include "libtx/shared/db/kind.h"

const struct resource_kind *__real_kind_get(const char *name);
const struct resource_kind *__wrap_kind_get(const char *name);

const struct resource_kind *__wrap_kind_get(const char *name)
{
    static const struct resource_kind simulated = {
        .name = "simulated", .title = "a simulated server", .can_witness = true, .can_be_staged = true};

    return name != NULL && strcmp(name, simulated.name) == 0 ? &simulated : __real_kind_get(name);
}
