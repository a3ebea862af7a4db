/* hosts: libpq's part in giving each address its turn; see dial.h and driver.h. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "participant/postgresql/driver.h"

bool rm_pg_hosts_are_several(PGconn *pg)
{
    PQconninfoOption *options = PQconninfo(pg);
    bool are_several =
        dial_names_several(rm_pg_settings_value(options, "host"), rm_pg_settings_value(options, "hostaddr"));

    PQconninfoFree(options);
    return are_several;
}

/* Returns the length of libpq's first error in `text`: a line, and the indented lines after it. */
static size_t hosts_measure_error(const char *text)
{
    size_t n = 0;

    do {
        n += strcspn(text + n, "\n");
        n += text[n] == '\n';
    } while (text[n] == '\t');
    return n;
}

void rm_pg_hosts_explain(const struct dial *d, const char *said, char *out, size_t size)
{
    static const char unfinished[] = "failed: ";
    const char *reset = strerror(ECONNRESET);
    char kept[1024] = "";

    /* Leave out the resets that the agent has caused. They would mislead, and crowd out the other errors. */
    for (size_t n; *said != '\0'; said += n) {
        size_t used = strlen(kept), tail = strlen(unfinished);
        bool is_unfinished;

        n = hosts_measure_error(said);
        is_unfinished = n >= tail && strcmp(said + n - tail, unfinished) == 0;
        if (d->first_silent.host[0] == '\0' || memmem(said, n, reset, strlen(reset)) == NULL)
            snprintf(kept + used, sizeof kept - used, "%.*s%s", (int)n, said, is_unfinished ? "no answer" : "");
    }
    pg_join_lines(out, size, kept);
    dial_explain(d, out, size);
}
