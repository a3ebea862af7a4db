/* world_template: the data directory that new servers are copied from. It takes seconds to set up, so it is
 * built only once. Test programs share it in $ASSENT_TEMPLATES, which run-tests sets. Without that variable,
 * each world builds its own. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "tests/lib/world/world_internal.h"

/* Locks the template, so that one program builds it while the others wait. */
static int lock(struct world *w, const char *template)
{
    char path[WORLD_PATH_SIZE + 16];
    int fd;

    snprintf(path, sizeof path, "%s.lock", template);
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || flock(fd, LOCK_EX) != 0)
        world_fail(w, "%s: %s", path, strerror(errno));
    return fd;
}

static void make(struct world *w, const struct world_engine *engine, const char *template)
{
    const struct world_server_options options = {.dialect = engine->dialect};
    struct world_server *s = world_server_make(w, "template", &options);

    engine->make_data(w, s->data);
    world_server_start(s);
    engine->set_up(s);
    world_server_stop(s);
    if (rename(s->data, template) != 0)
        world_fail(w, "%s: %s", template, strerror(errno));
    w->n_servers--;
    world_server_release(s);
}

void world_template(struct world *w, const struct world_engine *engine, char path[WORLD_PATH_SIZE])
{
    const char *shared = getenv("ASSENT_TEMPLATES");
    int fd;

    snprintf(path, WORLD_PATH_SIZE, "%.*s/template.%s.%d", WORLD_PATH_SIZE - 32,
             shared != NULL ? shared : w->dir, engine->kind,
             engine == &world_postgresql ? (int)world_hosting() : 0);
    fd = lock(w, path);
    if (access(path, F_OK) != 0)
        make(w, engine, path);
    close(fd);
}
