/* local_node: reads `listen` and `advertise` from txcoordd.conf. */
#include "coordinator/txadmin/local_node.h"

#include <fnmatch.h>
#include <string.h>

#include "coordinator/txadmin/txadmin.h"
#include "libtx/shared/net/keys.h"
#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/textfile.h"

struct node_addresses {
    char listen[LOCAL_NODE_ADDRESS_SIZE], advertise[LOCAL_NODE_ADDRESS_SIZE];
};

bool local_node_is_wildcard(const char *listen)
{
    return fnmatch("tcp://@(\\*|0.0.0.0|\\[::\\]):*", listen, FNM_EXTMATCH) == 0;
}

static int take_address(void *arg, char *line, unsigned number, struct tx_error *e)
{
    struct node_addresses *found = arg;
    char *key, *value;

    (void)number;
    if (conf_line_split(line, &key, &value, e) != TX_OK || key == NULL)
        return TX_OK;
    if (strcmp(key, "listen") == 0 && *value != '\0')
        snprintf(found->listen, sizeof found->listen, "%s", value);
    else if (strcmp(key, "advertise") == 0)
        snprintf(found->advertise, sizeof found->advertise, "%s", value);
    return TX_OK;
}

void local_node_find(const char *settings_path, char out[LOCAL_NODE_ADDRESS_SIZE])
{
    struct node_addresses found = {.listen = TXADMIN_DEFAULT_COORDINATOR};
    struct tx_error ignored;
    FILE *f = textfile_check_rereadable(settings_path, &ignored) == TX_OK ? fopen(settings_path, "re") : NULL;

    if (f != NULL) {
        (void)textfile_each_line(f, settings_path, take_address, &found, &ignored);
        fclose(f);
    }
    if (local_node_is_wildcard(found.listen))
        snprintf(out, LOCAL_NODE_ADDRESS_SIZE, "tcp://127.0.0.1%s", strrchr(found.listen, ':'));
    else if (*found.advertise != '\0' && !security_is_local(found.listen))
        strcpy(out, found.advertise); /* an authority's certificate has this name */
    else
        strcpy(out, found.listen);
}
