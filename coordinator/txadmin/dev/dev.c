/* dev: the steps of the command dev, from its start to the removal of its files. */
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "coordinator/txadmin/credentials.h"
#include "coordinator/txadmin/dev/dev.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/request.h"

static volatile sig_atomic_t is_stopping;

static void on_stop_signal(int number)
{
    (void)number;
    is_stopping = 1;
}

static void catch_stop_signals(void)
{
    static const int numbers[] = {SIGINT, SIGQUIT, SIGTERM, SIGHUP, SIGPIPE};

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (numbers[i] != SIGHUP || signal(SIGHUP, SIG_IGN) != SIG_IGN) /* nohup ignores it */
            sigaction(numbers[i], &(struct sigaction){.sa_handler = on_stop_signal, .sa_flags = SA_RESTART},
                      NULL);
    }
}

/* The node */

static int choose_address(char out[DEV_ADDRESS_SIZE], const char *given, const char *scheme, struct tx_error *e)
{
    unsigned port;

    if (given != NULL && snprintf(out, DEV_ADDRESS_SIZE, "%s", given) >= DEV_ADDRESS_SIZE)
        return err_set(e, TX_EINVAL, "an address must be shorter than %d bytes", DEV_ADDRESS_SIZE);
    if (given != NULL)
        return setup_check_text("an address", given, e);
    if (dev_reserve_port(&port, e) != TX_OK)
        return e->code;
    snprintf(out, DEV_ADDRESS_SIZE, "%s127.0.0.1:%u", scheme, port);
    return TX_OK;
}

static void make_secret(char out[DEV_SECRET_SIZE])
{
    uint8_t secret[DEV_SECRET_SIZE / 2];

    randombytes_buf(secret, sizeof secret);
    sodium_bin2hex(out, DEV_SECRET_SIZE, secret, sizeof secret);
}

static int read_plan(struct dev *d, const struct arguments *a, struct tx_error *e)
{
    if (sodium_init() < 0)
        return err_set(e, TX_EIO, "libsodium cannot be used on this machine");
    make_secret(d->secret);
    make_secret(d->token);
    d->options =
        (struct setup_options){.directory = d->directory, .listen = d->listen, .agent_listen = d->agent_listen};
    d->setup = (struct setup){.options = &d->options,
                              .is_temporary = true,
                              .progress = stdout,
                              .start_timeout_ms = a->timeout_given ? a->timeout_ms : SETUP_START_TIMEOUT_MS};
    d->is_scratch = a->n_operands == 0;
    if (dev_read_urls(d, a, e) != TX_OK || choose_address(d->listen, a->setup.listen, "tcp://", e) != TX_OK ||
        choose_address(d->agent_listen, a->setup.agent_listen, "tcp://", e) != TX_OK ||
        choose_address(d->http_listen, a->http_listen, "", e) != TX_OK)
        return e->code;
    return TX_OK;
}

static int configure_for_development(const struct dev *d, struct tx_error *e)
{
    char token[PATH_MAX];
    const struct setup_setting settings[] = {
        {"txcoordd.conf", "http_listen", d->http_listen},
        {"txcoordd.conf", "http_token_file", setup_path(&d->setup, "http.token", token)},
        {"txcoordd.conf", "http_public_metrics", strncmp(d->http_listen, "127.", 4) == 0 ? "true" : "false"},
        /* A browser outside a container does not come from its loopback address. */
        {"txcoordd.conf", "http_insecure_page", "true"},
        {"txcoordd.conf", "daily_backup", "off"},
        {"txcoordd.conf", "log_level", "debug"},
        {"txcoordd.conf", "snapshot_clients", "*"},
    };

    if (setup_configure_daemons(&d->setup, e) != TX_OK ||
        setup_write_file(&d->setup, "http.token", d->token, 0600, SETUP_SAME_OWNER, e) != TX_OK)
        return e->code;
    return setup_write_settings(&d->setup, settings, sizeof settings / sizeof *settings, e);
}

static enum exit_status start_node(struct dev *d, const struct arguments *a)
{
    struct tx_error e;

    if (configure_for_development(d, &e) != TX_OK)
        return setup_failed(a, &e);
    return setup_start_node(&d->setup, a, &d->access);
}

/* Gives the user's participants a key of their own. The application's is revoked at the stop, when they may
 * still have branches to finish. */
static enum exit_status add_participant_key(const struct dev *d, const struct arguments *a)
{
    char path[PATH_MAX], key[KEY_TEXT_SIZE];
    cJSON *question;
    struct identity identity;
    struct tx_error e;
    int rc;

    identity_generate(&identity);
    key_format(identity.public_key, key);
    rc = identity_write(&identity, setup_path(&d->setup, DEV_PARTICIPANT_KEY, path), &e);
    identity_wipe(&identity);
    if (rc != TX_OK)
        return setup_failed(a, &e);
    question = request_question("key_add");
    cJSON_AddStringToObject(question, "name", "participant");
    cJSON_AddStringToObject(question, "roles", "agent");
    cJSON_AddStringToObject(question, "key", key);
    cJSON_AddStringToObject(question, "resources", "*");
    return request_run(&d->access.arguments, question);
}

/* Kills the daemons at once, because their state is either on disk or no longer needed. */
static void stop_node(struct dev *d)
{
    setup_kill_daemon(&d->setup, "txagentd");
    setup_kill_daemon(&d->setup, "txcoordd");
    dev_close_logs(d);
    credentials_close();
}

/* Starts the earlier run's node once more, with its own databases, to finish its transactions. */
static void finish_earlier_run(struct dev *d, const struct arguments *a)
{
    char planned[sizeof d->setup.resources];

    printf("Finishing the transactions of an earlier run\n");
    strcpy(planned, d->setup.resources);
    *d->setup.resources = '\0';
    d->remainder = start_node(d, a) == EXIT_DONE ? dev_finish_transactions(d) : DEV_UNFINISHED;
    if (d->remainder == DEV_UNCHECKED)
        complain(
            "warning: if that run has left a prepared branch there, roll it back. No commit is unfinished");
    if (d->remainder != DEV_UNFINISHED)
        d->remainder = DEV_NOTHING_LEFT;
    stop_node(d);
    strcpy(d->setup.resources, planned);
}

/* A run */

/* Returns the name of a program that has ended, or NULL. */
static const char *find_ended_program(struct dev *d)
{
    for (struct dev_server *s = d->servers; s < d->servers + DEV_SCRATCH_SERVERS; s++) {
        if (s->pid != 0 && waitpid(s->pid, NULL, WNOHANG) != 0) {
            s->pid = 0;
            return s->resource;
        }
    }
    if (setup_find_daemon(&d->setup, "txcoordd") == 0)
        return "txcoordd";
    return setup_find_daemon(&d->setup, "txagentd") == 0 ? "txagentd" : NULL;
}

static void hide_polls_of_listeners(struct dev *d)
{
    d->local_lines = dev_has_broker(&d->access.arguments) ? DEV_LOCAL_HIDDEN : DEV_LOCAL_SHOWN;
    if (d->local_lines == DEV_LOCAL_HIDDEN)
        printf("Showing no more local transactions, because each poll of a JMS listener is one.\n");
}

static enum exit_status serve(struct dev *d)
{
    const char *ended = NULL;

    dev_follow_logs(d);
    dev_print_welcome(d);
    d->remainder = d->is_scratch ? DEV_NOTHING_LEFT : DEV_UNFINISHED;
    dev_set_ready(d, true);
    while (!is_stopping && ended == NULL) {
        poll(NULL, 0, DEV_POLL_MS);
        ended = find_ended_program(d);
        dev_follow_logs(d);
        if (ended == NULL && d->local_lines == DEV_LOCAL_PRINTED)
            hide_polls_of_listeners(d);
    }
    dev_set_ready(d, false);
    if (ended != NULL) {
        complain("%s has ended, so everything stops", ended);
        return EXIT_REFUSED;
    }
    printf("\nStopping\n");
    if (d->is_scratch)
        dev_finish_brokers(&d->access.arguments);
    else
        d->remainder = dev_finish_transactions(d);
    return EXIT_DONE;
}

static enum exit_status start_and_serve(struct dev *d, const struct arguments *a)
{
    enum exit_status status;
    struct tx_error e;
    int rc = dev_empty_directory(d, &e);

    if (rc == TX_OK)
        rc = setup_open_node(&d->setup, &e);
    if (rc == TX_OK)
        rc = d->is_scratch ? dev_start_scratch(d, &e) : dev_configure_urls(d, &e);
    if (is_stopping) /* Ctrl-C has also reached psql */
        return EXIT_DONE;
    if (rc != TX_OK)
        return setup_failed(a, &e);
    status = start_node(d, a);
    if (status == EXIT_DONE)
        status = dev_check_databases(&d->access.arguments);
    if (status == EXIT_DONE)
        status = add_participant_key(d, a);
    if (status != EXIT_DONE || is_stopping)
        return status;
    if (dev_write_environment(d, &e) != TX_OK ||
        (!d->is_scratch && setup_write_file(&d->setup, DEV_IN_USE, "", 0600, SETUP_SAME_OWNER, &e) != TX_OK))
        return setup_failed(a, &e);
    return serve(d);
}

static enum exit_status run_in_directory(struct dev *d, const struct arguments *a)
{
    enum exit_status status = EXIT_DONE;
    struct tx_error e;

    strcpy(d->setup.directory, d->directory);
    if (setup_has_file(&d->setup, DEV_IN_USE))
        finish_earlier_run(d, a);
    if (d->remainder == DEV_NOTHING_LEFT)
        status = start_and_serve(d, a);
    stop_node(d);
    dev_stop_scratch(d);
    if (d->remainder == DEV_NOTHING_LEFT)
        return dev_remove_directory(d, &e) == TX_OK ? status : setup_failed(a, &e);
    if (d->remainder == DEV_PROGRAMS_LEFT) {
        printf("A program was still connected. %s stays, so that the next txadmin dev can roll back what it "
               "leaves.\n",
               d->directory);
        return status;
    }
    complain("your databases may still have prepared transactions, so their decisions stay in %s. The next "
             "txadmin dev finishes them. If an address or a password has changed, first correct txagentd.conf "
             "or NAME.pass there. If the databases are gone for good, remove that directory",
             d->directory);
    return EXIT_REFUSED;
}

/* No authority has certified the keys of this run. */
static void unset_tls_variables(void)
{
    static const char *const variables[] = {DEV_TLS_VARIABLES};

    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++)
        unsetenv(variables[i]);
}

enum exit_status cmd_dev(const struct arguments *a)
{
    static struct dev d;
    struct tx_error e;

    setlinebuf(stdout);
    if (a->insecure || a->keys != NULL || a->identity != NULL || a->json)
        return setup_failed(a,
                            &(struct tx_error){TX_EINVAL, "dev creates its own keys and prints text; leave out "
                                                          "--insecure, --identity, --keys and --json"});
    if (a->env && a->n_operands > 0)
        return setup_failed(
            a, &(struct tx_error){TX_EINVAL,
                                  "--env takes no databases; it describes the run in another terminal"});
    if (a->env)
        return dev_print_environment(&d, a->timeout_ms, &e) == TX_OK ? output_finish() : setup_failed(a, &e);
    unsetenv("ASSENT_INSECURE");
    unset_tls_variables();
    catch_stop_signals();
    if (read_plan(&d, a, &e) != TX_OK || dev_lock_directory(&d, &e) != TX_OK)
        return setup_failed(a, &e);
    return run_in_directory(&d, a);
}
