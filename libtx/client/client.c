/* client: creates and closes a tx_client, looks up outcomes, and keeps its notes about resources. */
#include "libtx/client/client.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "libtx/client/options.h"
#include "libtx/client/own_pid.h"
#include "libtx/libtx.h"
#include "libtx/shared/util/standard_fds.h"

struct driver_memory {
    struct driver_memory *next;
    const void *driver;
    _Alignas(max_align_t) char bytes[];
};

static const char this_library;

/* opening and closing */

static int client_set_name(char out[NAME_LIMIT + 1], const char *wanted, struct tx_error *e)
{
    const char *program = program_invocation_short_name;

    if (wanted == NULL)
        wire_name_make_plain(out, *program != '\0' ? program : "application");
    else if (wire_application_name_valid(wanted))
        strcpy(out, wanted);
    else
        return err_set(e, TX_EINVAL,
                       "application_name: write 1 to %d bytes of UTF-8 without control characters", NAME_LIMIT);
    return TX_OK;
}

static int client_configure(struct tx_client *c, const struct tx_client_options *o, struct tx_error *e)
{
    struct app_session *s = &c->session;
    const struct client_settings settings = {
        o->coordinators, o->identity, o->keys, o->insecure, {o->tls, o->tls_ca, o->tls_cert, o->tls_key}};
    enum commit_delay delay = COMMIT_DELAY_OFF;
    int rc = client_set_name(s->name, o->application_name, e);

    if (rc != TX_OK)
        return rc;
    s->connect_timeout_ms = o->connect_timeout_ms;
    s->session_timeout_ms = o->session_timeout_ms;
    s->transaction_timeout_ms = o->transaction_timeout_ms;
    c->transaction_timeout_ms = o->transaction_timeout_ms;
    c->commit_timeout_ms = o->commit_timeout_ms;
    c->is_insecure = o->insecure != 0;
    c->parallel = o->parallel_commit > 0;
    c->has_read_only_selects = o->read_only_selects > 0;
    c->always_reconnects = strcmp(o->reconnect, "always") == 0;
    if (!c->always_reconnects && strcmp(o->reconnect, "never") != 0)
        return err_set(e, TX_EINVAL, "reconnect or ASSENT_RECONNECT \"%.40s\"; write always or never",
                       o->reconnect);
    s->fails_in_outage = strcmp(o->outage, "fail") == 0;
    if (!s->fails_in_outage && strcmp(o->outage, "wait") != 0)
        return err_set(e, TX_EINVAL, "outage or ASSENT_OUTAGE \"%.40s\"; write wait or fail", o->outage);
    rc = settings_commit_delay(&delay, e);
    if (rc == TX_OK)
        rc = settings_security(&settings, &c->security, e);
    if (rc == TX_OK)
        rc = rpcs_new(&c->rpcs, o->coordinators, &c->security, e);
    if (rc != TX_OK)
        return rc;
    rpcs_set_commit_delay(c->rpcs, delay);
    if (s->fails_in_outage)
        rpcs_set_patience(c->rpcs, o->connect_timeout_ms);
    directory_open(&c->directory, c->rpcs);
    s->rpcs = c->rpcs;
    return TX_OK;
}

static void client_free(struct tx_client *c)
{
    struct driver_memory *m;

    while ((m = c->memories) != NULL) {
        c->memories = m->next;
        free(m);
    }
    resource_notes_release(&c->notes);
    if (c->rpcs != NULL)
        directory_close(&c->directory);
    rpcs_free(c->rpcs);
    security_release(&c->security);
    expiry_timer_release(&c->expiry_timer);
    pthread_mutex_destroy(&c->mutex);
    free(c);
}

int tx_client_create(tx_client **out, const struct tx_client_options *options, size_t size, int version,
                     int connects, struct tx_error *error)
{
    struct tx_client_options filled;
    struct tx_client *c;
    int rc = options_read(&filled, options, size, error);

    if (rc != TX_OK)
        return rc;
    if (version < TX_INTERFACE)
        return err_set(
            error, TX_EINVAL,
            "version: %d; pass TX_INTERFACE, and handle TX_EDEADLOCK wherever you handle TX_EROLLBACK",
            version);
    standard_fds_reserve();
    c = calloc(1, sizeof *c);
    if (c == NULL)
        return err_set(error, TX_ENOMEM, "out of memory");
    c->library = &this_library;
    c->process = own_pid();
    pthread_mutex_init(&c->mutex, NULL);
    expiry_timer_init(&c->expiry_timer);
    rc = client_configure(c, &filled, error);
    if (rc == TX_OK)
        rc = session_open(&c->session, !connects, error);
    if (rc != TX_OK) {
        client_free(c);
        return rc;
    }
    *out = c;
    return TX_OK;
}

void tx_client_close(tx_client *client)
{
    if (client == NULL || client_check_process(client, NULL) != TX_OK)
        return;
    session_close(&client->session);
    client_free(client);
}

int client_check_process(const struct tx_client *client, struct tx_error *e)
{
    if (client->library != &this_library)
        return err_set(
            e, TX_EINVAL,
            "the client belongs to another copy of the library; link with only one of libtx and libtx-core");
    if (client->process == own_pid())
        return TX_OK;
    return err_set(
        e, TX_EINVAL,
        "the client was opened before fork() and belongs to the parent process; open one in this process");
}

void *client_memory(struct tx_client *client, const void *driver, size_t size)
{
    struct driver_memory *m = client->memories;

    while (m != NULL && m->driver != driver)
        m = m->next;
    if (m != NULL)
        return m->bytes;
    m = calloc(1, sizeof *m + size);
    if (m == NULL)
        return NULL;
    m->driver = driver;
    m->next = client->memories;
    client->memories = m;
    return m->bytes;
}

/* outcomes */

/* Returns the outcome for the application, given the one that the coordinators `reported`. Only "pending" is
 * replaced, and only if the transaction is `over` in this client. The client then knows the outcome before they
 * do (`kept`, from resends.h), or knows that none will be logged. Before that it may be asking for an abort,
 * but others can still decide differently. */
static enum tx_outcome client_outcome(bool over, enum verdict kept, uint8_t reported)
{
    if (!over || reported != TX_OUTCOME_PENDING)
        return (enum tx_outcome)reported;
    return kept == VERDICT_COMMIT  ? TX_OUTCOME_COMMITTED
           : kept == VERDICT_ABORT ? TX_OUTCOME_ABORTED
                                   : TX_OUTCOME_FORGOTTEN;
}

int tx_client_outcome(tx_client *client, const char *id, enum tx_outcome *outcome, struct tx_error *error)
{
    struct wire_message m = {.type = WIRE_OUTCOME};
    uint64_t deadline = clock_now_ms() + client->commit_timeout_ms;
    const struct wire_message *reply;
    enum verdict kept;
    struct rpc rpc;
    bool over;
    int rc = client_check_process(client, error);

    if (rc != TX_OK)
        return rc;
    if (id == NULL || !txid_parse(id, &m.outcome.id))
        return err_set(error, TX_EINVAL,
                       "\"%.100s\" is not a transaction id; pass a transaction's id unchanged",
                       id != NULL ? id : "");
    over = session_is_over(&client->session, &m.outcome.id);
    kept = resends_verdict(&client->session.resends, &m.outcome.id);
    rc = rpc_sync(&rpc, client->rpcs, &m, NULL, deadline, &reply, error);
    if (rc == TX_OK)
        *outcome = client_outcome(over, kept, reply->outcome_is.outcome);
    else
        err_wrap(error, rc, "outcome of %s", id);
    rpc_end(&rpc);
    return rc;
}

/* notes about resources */

bool client_expects_write(struct tx_client *client, const char *resource)
{
    struct resource_note *n;
    bool wrote;

    pthread_mutex_lock(&client->mutex);
    n = resource_notes_find(&client->notes, resource);
    wrote = n != NULL && n->wrote;
    pthread_mutex_unlock(&client->mutex);
    return wrote;
}

void client_note_write(struct tx_client *client, const char *resource, bool wrote)
{
    struct resource_note *n;

    pthread_mutex_lock(&client->mutex);
    n = resource_notes_provide(&client->notes, resource);
    if (n != NULL)
        n->wrote = wrote;
    pthread_mutex_unlock(&client->mutex);
}
