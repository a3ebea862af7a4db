/* output: what the user of dev reads: the lines to paste, and a line for each transaction. */
#include <stdlib.h>
#include <time.h>

#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/output.h"
#include "libtx/shared/util/log.h"

/* The lines to paste */

int dev_write_environment(const struct dev *d, struct tx_error *e)
{
    char text[4 * SETUP_TEXT_SIZE], path[PATH_MAX];
    FILE *f = fmemopen(text, sizeof text, "w");

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    output_put_shell_line(f, "export ASSENT_COORDINATORS=", d->access.address, "");
    output_put_shell_line(f, "export ASSENT_IDENTITY=", setup_path(&d->setup, "app.key", path), "");
    output_put_shell_line(f, "export ASSENT_KEYS=", d->access.keys, "");
    output_put_shell_line(f, "export PARTICIPANT_KEY=", setup_path(&d->setup, DEV_PARTICIPANT_KEY, path), "");
    for (const struct dev_server *s = d->servers; d->is_scratch && s < d->servers + DEV_SCRATCH_SERVERS; s++) {
        fprintf(f, "export %s_URL='postgresql://app:%s@127.0.0.1:%u/bank'\n", s->variable, d->secret, s->port);
        fprintf(f, "export %s_JDBC_URL='jdbc:postgresql://127.0.0.1:%u/bank?user=app&password=%s'\n",
                s->variable, s->port, d->secret);
    }
    if (setup_close_text(f, sizeof text, e) != TX_OK)
        return e->code;
    return setup_write_file(&d->setup, DEV_ENVIRONMENT, text, 0600, SETUP_SAME_OWNER, e);
}

static void print_resources(const struct dev *d)
{
    for (size_t i = 0; i < d->setup.n_databases; i++) {
        const struct setup_database *db = &d->setup.databases[i];

        if (d->is_scratch)
            printf("  %-12s postgresql://app:%s@127.0.0.1:%u/bank\n", db->name, d->secret, d->servers[i].port);
        else
            printf("  %-12s %s\n", db->name, db->kind->title);
    }
    if (d->is_scratch)
        printf("  %-12s Each has the table accounts (id, balance).\n", "");
}

static void print_status_page(const struct dev *d)
{
    const char *scheme_end = strstr(d->http_listen, "://");
    const char *address = scheme_end != NULL ? scheme_end + strlen("://") : d->http_listen;
    const char *port = strrchr(address, ':'), *host = "";

    /* Browsers refuse to open a wildcard address. */
    if (*address == '*' || strncmp(address, "0.0.0.0:", 8) == 0)
        host = "localhost";
    else if (strncmp(address, "[::]:", 5) == 0)
        host = "[::1]";
    printf("  Status page  http://dev:%s@%s%s/\n", d->token, host, *host != '\0' ? port : address);
}

void dev_print_welcome(const struct dev *d)
{
    const char *parent = getenv("TMPDIR");

    printf("\nAssent is running.\n\n");
    print_resources(d);
    print_status_page(d);
    printf("\nPaste this into another terminal:\n\n");
    if (parent != NULL && *parent != '\0')
        output_put_shell_line(stdout, "  eval \"$(TMPDIR=", parent, " txadmin dev --env)\"");
    else
        printf("  eval \"$(txadmin dev --env)\"\n");
    printf("\nThen txadmin works there, and your program connects with:\n\n"
           "  C       int rc = tx_client_open(&client, NULL, &error);\n"
           "  Python  client = assent.Client()\n"
           "  Node    const client = new Client();\n"
           "  Go      client, err := assent.NewClient(assent.Options{})\n"
           "  Java    Assent assent = Assent.open();\n\n"
           "Start a participant of your own with ASSENT_IDENTITY=$PARTICIPANT_KEY.\n"
           "Transactions appear below. Ctrl-C stops %s.\n\n",
           d->is_scratch ? "everything and deletes the data" : "Assent");
}

/* The daemons' logs */

/* Returns the key's value in `out`, or "" if the key is missing. No value contains a quotation mark (log.h). */
static const char *find_value(const char *pairs, const char *key, char out[LOG_TEXT_SIZE])
{
    const char *equals;

    while ((equals = strchr(pairs, '=')) != NULL) {
        const char *name = pairs + strspn(pairs, "\" ");
        bool is_quoted = equals[1] == '"';
        const char *value = equals + 1 + is_quoted;
        size_t n = strcspn(value, is_quoted ? "\"" : " \n");

        if ((size_t)(equals - name) == strlen(key) && strncmp(name, key, strlen(key)) == 0) {
            snprintf(out, LOG_TEXT_SIZE, "%.*s", (int)n, value);
            return out;
        }
        pairs = value + n;
    }
    return "";
}

static void print_transaction(const char *pairs)
{
    char value[LOG_TEXT_SIZE];

    printf("%-11s", find_value(pairs, "outcome", value));
    printf("  %-13s", or_dash(find_value(pairs, "resources", value)));
    printf("  %s", find_value(pairs, "transaction", value));
    printf("  %s", or_dash(find_value(pairs, "application", value)));
    if (*find_value(pairs, "name", value) != '\0')
        printf(" \"%s\"", value);
    if (strcmp(find_value(pairs, "outcome", value), "local") == 0)
        printf(": rolled back, or wrote to one database at most");
    else if (*find_value(pairs, "reason", value) != '\0')
        printf(": %s", value);
    printf("\n");
}

/* A line is "TIME PROGRAM LEVEL event=NAME PAIRS". */
static void print_line(struct dev *d, const char *line)
{
    char level[8], event[32], when[16], outcome[LOG_TEXT_SIZE];
    int pairs_at = 0;
    bool is_transaction;
    struct tm now;

    if (sscanf(line, "%*s %*s %7s event=%31s%n", level, event, &pairs_at) != 2) {
        fputs(line, stdout);
        return;
    }
    is_transaction = strcmp(event, "transaction") == 0;
    if (!is_transaction && strcmp(level, "warn") != 0 && strcmp(level, "error") != 0)
        return;
    if (is_transaction && strcmp(find_value(line + pairs_at, "outcome", outcome), "local") == 0) {
        if (d->local_lines == DEV_LOCAL_HIDDEN)
            return;
        d->local_lines = DEV_LOCAL_PRINTED;
    }
    strftime(when, sizeof when, "%T", localtime_r(&(time_t){time(NULL)}, &now));
    printf("%s  ", when);
    if (is_transaction)
        print_transaction(line + pairs_at);
    else
        printf("%-11s  %s%s", level, event, line + pairs_at);
}

static void follow_log(struct dev *d, struct dev_log *log, const char *name)
{
    char path[PATH_MAX];
    ssize_t n;

    if (log->file == NULL) {
        log->file = fopen(setup_path(&d->setup, name, path), "re");
        if (log->file != NULL)
            fseek(log->file, 0, SEEK_END);
        return;
    }
    while ((n = getline(&log->line, &log->size, log->file)) > 0 && log->line[n - 1] == '\n')
        print_line(d, log->line);
    fseek(log->file, n > 0 ? -n : 0, SEEK_CUR); /* an incomplete line is read again */
}

void dev_follow_logs(struct dev *d)
{
    follow_log(d, &d->logs[0], "txcoordd.log");
    follow_log(d, &d->logs[1], "txagentd.log");
}

void dev_close_logs(struct dev *d)
{
    for (struct dev_log *log = d->logs; log < d->logs + sizeof d->logs / sizeof *log; log++) {
        if (log->file != NULL)
            fclose(log->file);
        free(log->line);
        *log = (struct dev_log){0};
    }
}
