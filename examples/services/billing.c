/* billing: a service that records a charge in PostgreSQL. It does by hand what the other languages' middleware
 * does. See README.md and libtx_call(3).
 *
 *   cc billing.c $(pkg-config --cflags --libs libtx libmicrohttpd)
 *   ./a.out PORT 'host=… dbname=…'
 */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <libtx_call.h>
#include <libtx_pg.h>
#include <microhttpd.h>

static tx_client *client;
static const char *conninfo;

/* Keeps caches from answering a call, and from storing a vote. `t` may be NULL. */
static enum MHD_Result add_headers(struct MHD_Response *response, const txn *t)
{
    if (MHD_add_response_header(response, "Vary", TX_CONTEXT_HEADER) != MHD_YES)
        return MHD_NO;
    if (t == NULL)
        return MHD_YES;
    if (MHD_add_response_header(response, "Cache-Control", "no-store") != MHD_YES)
        return MHD_NO;
    return MHD_add_response_header(response, TX_VOTE_HEADER, txn_vote_text(t));
}

/* Errors carry a vote too, which gives the caller their cause. */
static enum MHD_Result respond(struct MHD_Connection *http, unsigned status, const char *text, const txn *t)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(strlen(text), (void *)text, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result = MHD_NO;

    if (response == NULL)
        return MHD_NO;
    if (add_headers(response, t) == MHD_YES)
        result = MHD_queue_response(http, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *http, txn *t, const char *why, int is_temporary)
{
    const struct tx_cause cause = {.is_temporary = is_temporary};

    txn_refuse(t, why, &cause, sizeof cause);
    txn_rollback(t, NULL); /* the vote reports its result */
    return respond(http, MHD_HTTP_UNPROCESSABLE_CONTENT, why, t);
}

static enum MHD_Result charge(struct MHD_Connection *http, txn *t, PGconn *db)
{
    const char *values[] = {MHD_lookup_connection_value(http, MHD_GET_ARGUMENT_KIND, "order"),
                            MHD_lookup_connection_value(http, MHD_GET_ARGUMENT_KIND, "price")};
    enum MHD_Result result;
    struct tx_error e;
    PGresult *inserted;

    if (PQstatus(db) != CONNECTION_OK)
        return refuse(http, t, PQerrorMessage(db), 1);
    if (txn_enlist_pg(t, "billing_db", db, &e) != TX_OK)
        return refuse(http, t, e.msg, 0);
    inserted = PQexecParams(db, "INSERT INTO charges VALUES ($1, $2)", 2, NULL, values, NULL, NULL, 0);
    if (PQresultStatus(inserted) != PGRES_COMMAND_OK)
        result = refuse(http, t, PQresultErrorMessage(inserted),
                        tx_is_temporary(PQresultErrorField(inserted, PG_DIAG_SQLSTATE), 0));
    else if (txn_vote(t, &e) != TX_OK)
        result = respond(http, MHD_HTTP_CONFLICT, e.msg, t);
    else
        result = respond(http, MHD_HTTP_OK, "", t);
    PQclear(inserted);
    return result;
}

static enum MHD_Result handle(void *unused, struct MHD_Connection *http, const char *path, const char *method,
                              const char *version, const char *body, size_t *body_size, void **state)
{
    const char *context = MHD_lookup_connection_value(http, MHD_HEADER_KIND, TX_CONTEXT_HEADER);
    enum MHD_Result result;
    struct tx_error e;
    txn *t = NULL;
    PGconn *db;

    (void)unused, (void)version, (void)body;
    /* libmicrohttpd calls this for the headers, for each piece of the body, and at the request's end. */
    if (*state == NULL || *body_size > 0) {
        *state = http;
        *body_size = 0;
        return MHD_YES;
    }
    if (strcmp(method, "POST") != 0 || strcmp(path, "/charges") != 0 || context == NULL)
        return respond(http, MHD_HTTP_BAD_REQUEST, "send POST /charges inside a transaction", NULL);
    if (txn_join(client, context, "checkout", &t, &e) != TX_OK) {
        result = respond(http, e.code == TX_EDENIED ? MHD_HTTP_FORBIDDEN : MHD_HTTP_CONFLICT, e.msg, t);
        txn_free(t);
        return result;
    }
    db = PQconnectdb(conninfo); /* a real service takes it from a pool */
    result = charge(http, t, db);
    txn_free(t);
    PQfinish(db);
    return result;
}

int main(int argc, char **argv)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct tx_error e;

    if (argc != 3) {
        fprintf(stderr, "usage: billing PORT CONNINFO\n");
        return 2;
    }
    address.sin_port = htons((uint16_t)atoi(argv[1]));
    conninfo = argv[2];
    if (tx_client_open(&client, NULL, &e) != TX_OK) {
        fprintf(stderr, "%s\n", e.msg);
        return 1;
    }
    if (MHD_start_daemon(MHD_USE_AUTO_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ERROR_LOG, 0,
                         NULL, NULL, handle, NULL, MHD_OPTION_SOCK_ADDR, &address, MHD_OPTION_END) == NULL)
        return 1;
    fprintf(stderr, "event=ready\n");
    for (;;)
        pause();
}
