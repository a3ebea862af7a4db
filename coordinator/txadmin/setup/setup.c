/* setup: the steps of the command setup, in their order. */
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "coordinator/txadmin/doctor.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup/setup.h"

static int create_node(struct setup *s, struct tx_error *e)
{
    int rc = sodium_init() < 0 ? err_set(e, TX_EIO, "libsodium cannot be used on this machine")
                               : setup_open_node(s, e);

    setup_forget_servers();
    if (rc == TX_OK)
        rc = setup_read_plan(s, e);
    return rc == TX_OK ? setup_create_node(s, e) : rc;
}

static void print_next_steps(const struct setup *s, const struct arguments *a)
{
    char path[PATH_MAX];

    printf("\nThe node is running. For txadmin:\n");
    output_put_shell_line(stdout, "  export ASSENT_IDENTITY=", a->identity, "");
    if (!s->is_system)
        output_put_shell_line(stdout, "  export ASSENT_KEYS=", a->keys, "");
    if (strcmp(a->coordinators, TXADMIN_DEFAULT_COORDINATOR) != 0)
        output_put_shell_line(stdout, "  export ASSENT_COORDINATORS=", a->coordinators, "");
    printf("txadmin exec and lock need this key instead. So does your application, whose user must own it:\n");
    output_put_shell_line(stdout, "  ASSENT_IDENTITY=", setup_path(s, "app.key", path), "");
    if (s->is_system)
        return;
    printf("To stop the node:\n");
    output_put_shell_line(stdout, "  kill $(cat ", s->directory, "/tx*d.pid)");
}

static enum exit_status bring_up_node(struct setup *s, const struct arguments *a)
{
    struct setup_access node;
    enum exit_status status = setup_start_node(s, a, &node);

    if (status != EXIT_DONE)
        return status;
    fputc('\n', s->progress);
    status = cmd_doctor(&node.arguments);
    if (!a->json && (status == EXIT_DONE || status == EXIT_FINDINGS))
        print_next_steps(s, &node.arguments);
    if (status == EXIT_FINDINGS)
        complain("the node cannot work yet. Correct the errors above, then check it with txadmin doctor");
    return status;
}

enum exit_status cmd_setup(const struct arguments *a)
{
    struct setup s = {.options = &a->setup,
                      .progress = a->json || a->setup.print_sql ? stderr : stdout,
                      .start_timeout_ms = a->timeout_given ? a->timeout_ms : SETUP_START_TIMEOUT_MS};
    struct tx_error e;

    setlinebuf(stdout); /* keeps our output in order with that of the programs that setup runs */
    if (a->insecure || a->keys != NULL)
        return setup_failed(
            a, &(struct tx_error){TX_EINVAL, "setup creates its own keys; leave out --insecure and --keys"});
    if (a->json && a->setup.print_sql)
        return setup_failed(a, &(struct tx_error){TX_EINVAL, "give either --json or --print-sql"});
    if (create_node(&s, &e) != TX_OK)
        return setup_failed(a, &e);
    if (!a->setup.print_sql)
        return bring_up_node(&s, a);
    fprintf(stderr, "Run these commands. Then start the node: run setup again, with %s.\n",
            s.is_system ? "no options" : "only --directory");
    return EXIT_DONE;
}
