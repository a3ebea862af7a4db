/* plugin_dir: makes the agent in the binary archive load the archive's own login plugins, which MySQL needs.
 * libmariadb would look in Debian's directory. dlopen() replaces $ORIGIN with the directory of libmariadb. */
#include <stdlib.h>

__attribute__((constructor)) static void set_plugin_dir(void)
{
    setenv("MARIADB_PLUGIN_DIR", "$ORIGIN/mariadb", 0);
}
