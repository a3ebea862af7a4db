/* group_env: reads the coordinators' addresses from group.env. */
#include "coordinator/txadmin/group_env.h"

#include <string.h>

#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/local_node.h"
#include "libtx/shared/util/conf_line.h"
#include "libtx/shared/util/textfile.h"

static int take_line(void *list, char *line, unsigned number, struct tx_error *e)
{
    char *start = strstr(line, GROUP_ENV_VARIABLE), *key, *value;

    (void)number;
    if (start == NULL || start > strchrnul(line, '#'))
        return TX_OK;
    if (conf_line_split(start, &key, &value, e) != TX_OK)
        return TX_EINVAL;
    if (strcmp(key, GROUP_ENV_VARIABLE) == 0 &&
        snprintf(list, GROUP_ENV_LIST_SIZE, "%s", value) >= GROUP_ENV_LIST_SIZE)
        return err_set(e, TX_EINVAL, "the list must be shorter than %d bytes", GROUP_ENV_LIST_SIZE);
    return TX_OK;
}

int group_env_read(const struct arguments *a, char list[GROUP_ENV_LIST_SIZE], struct tx_error *e)
{
    struct security_options options = {.identity = a->identity, .keys = a->keys, .insecure = a->insecure};
    char path[PATH_MAX];
    FILE *f;
    int rc;

    /* Leave an error in the environment to the commands that need a key. */
    if (security_environment(&options, e) != TX_OK || options.insecure)
        return TX_OK;
    local_node_find(credentials_path(&options, "txcoordd.conf", path), list);
    f = fopen(credentials_path(&options, GROUP_ENV_FILE, path), "re");
    if (f == NULL)
        return TX_OK;
    rc = textfile_each_line(f, path, take_line, list, e);
    fclose(f);
    return rc;
}

char *group_env_skip_export(char *line)
{
    line += strspn(line, " \t");
    if (strncmp(line, "export ", strlen("export ")) == 0)
        line += strlen("export ");
    return line + strspn(line, " \t");
}
