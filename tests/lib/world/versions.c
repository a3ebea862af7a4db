/* versions: switches a kit's programs between the released build and the current one. */
#include "tests/lib/world/versions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/world/world_internal.h"

static char builds[2][WORLD_PATH_SIZE];

void versions_use(struct kit *k, enum version v)
{
    struct world *w = k->world;

    memcpy(w->build, builds[v], sizeof w->build);
    w->client[0] = 0;
    if (v == RELEASED)
        world_program(w, "tests/e2e/test_commit", w->client);
}

/* Finds both build trees. It creates a throwaway world to locate the current one. */
static void find_builds(void)
{
    const char *released = getenv("ASSENT_RELEASED");
    struct world *w;

    if (released == NULL)
        fail_msg("set ASSENT_RELEASED to the build tree of the released version, or call make test-upgrade");
    w = world_new(&(struct world_options){.name = "builds"});
    snprintf(builds[RELEASED], WORLD_PATH_SIZE, "%s", released);
    memcpy(builds[CURRENT], w->build, WORLD_PATH_SIZE);
    world_free(w, false);
}

void versions_open(struct kit *k, const char *name, const struct kit_options *options)
{
    find_builds();
    setenv("ASSENT_BUILD", builds[RELEASED], 1);
    kit_open(k, name, options);
    versions_use(k, RELEASED);
}

void versions_set(struct kit *k, struct world_process *daemon, enum version v)
{
    size_t n = strlen(builds[RELEASED]);
    char path[WORLD_PATH_SIZE];

    if (strncmp(daemon->argv[0], builds[RELEASED], n) != 0)
        n = strlen(builds[CURRENT]);
    versions_use(k, v);
    world_program(k->world, daemon->argv[0] + n + 1, path);
    free(daemon->argv[0]);
    daemon->argv[0] = strdup(path);
    assert_non_null(daemon->argv[0]);
}

void versions_change(struct kit *k, struct world_process *daemon, enum version v)
{
    if (world_process_running(daemon))
        assert_int_equal(world_process_stop(daemon), 0);
    versions_set(k, daemon, v);
    world_process_start_ready(daemon, NULL);
}

void versions_change_all(struct kit *k, enum version v)
{
    for (unsigned id = 1; id <= k->n_nodes; id++)
        versions_change(k, k->node[id], v);
    for (int i = 0; i < 2; i++)
        versions_change(k, k->agent[i], v);
}

static int compare_release(const char *number)
{
    const char *release = getenv("ASSENT_RELEASE");

    if (release == NULL)
        fail_msg("set ASSENT_RELEASE to the number of the released version, or call make test-upgrade");
    return release != NULL ? strverscmp(release, number) : -1;
}

bool versions_release_is(const char *number)
{
    return compare_release(number) == 0;
}

bool versions_release_since(const char *number)
{
    return compare_release(number) >= 0;
}

const char *versions_name(enum version v)
{
    return v == CURRENT ? "current" : "released";
}
