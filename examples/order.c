/* order: takes items from the inventory service in examples/service.c, and records the order in a PostgreSQL
 * database. Both happen, or neither does.
 *
 *   order 'host=… dbname=…' PORT ITEM [N]
 *
 * It needs:
 * - a key with the role client, named by ASSENT_IDENTITY; or ASSENT_INSECURE=1 for local tests
 * - a coordinator (ASSENT_COORDINATORS, default tcp://127.0.0.1:7401)
 * - an agent that serves the database as the resource bank_a
 * - in that database:
 *     CREATE TABLE orders (transaction text, item text, n int);
 * - the service, with something in stock:
 *     service stock.journal 7500 &
 *     bash -c 'echo put bolt 100 > /dev/tcp/127.0.0.1/7500'
 *
 * Expected output of an order, and of an order for more than there is:
 *   committed: 3 of bolt
 *   not committed: no (fewer than 1000 of bolt in stock) */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <libtx_pg.h>

enum { LINE = 512 };

/* Returns NULL if the service cannot be reached. */
static FILE *connect_to_service(const char *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port))};
    FILE *service = NULL;
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    if (fd < 0)
        return NULL;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) == 0)
        service = fdopen(fd, "r+");
    if (service == NULL)
        close(fd);
    return service;
}

/* Sends one request to the service, together with the transaction's context. Returns 0 if the service has
 * reserved the pieces. */
static int take(const char *port, const char *context, const char *item, int n, char answer[LINE])
{
    FILE *service = connect_to_service(port);
    const char *line = NULL;

    if (service != NULL) {
        fprintf(service, "take %s %s %d\n", context, item, n);
        if (fflush(service) == 0)
            line = fgets(answer, LINE, service);
        fclose(service);
    }
    if (line == NULL)
        strcpy(answer, "no answer from the service\n");
    return strcmp(answer, "ok\n") == 0 ? 0 : -1;
}

static int record_order(PGconn *bank, const char *id, const char *item, int n)
{
    char count[16];
    const char *values[] = {id, item, count};
    PGresult *r;
    int ok;

    snprintf(count, sizeof count, "%d", n);
    r = PQexecParams(bank, "INSERT INTO orders VALUES ($1, $2, $3)", 3, NULL, values, NULL, NULL, 0);
    ok = PQresultStatus(r) == PGRES_COMMAND_OK;
    PQclear(r);
    return ok ? 0 : -1;
}

/* Begins the transaction in the database, and gets the context for the service. */
static int begin(tx_client *client, PGconn *bank, txn **t, char context[TXN_CONTEXT_SIZE], struct tx_error *e)
{
    int rc = txn_begin(client, t, e);

    if (rc == TX_OK)
        rc = txn_enlist_pg(*t, "bank_a", bank, e);
    if (rc == TX_OK)
        rc = txn_export(*t, "stock", context, e);
    return rc;
}

static int order(tx_client *client, PGconn *bank, const char *port, const char *item, int n)
{
    char context[TXN_CONTEXT_SIZE], answer[LINE];
    struct tx_error e = {0};
    txn *t = NULL;
    int rc = -1;

    if (begin(client, bank, &t, context, &e) != TX_OK)
        printf("not committed: %s\n", e.msg);
    else if (take(port, context, item, n, answer) != 0)
        printf("not committed: %s", answer);
    else if (record_order(bank, txn_id(t), item, n) != 0)
        printf("not committed: %s", PQerrorMessage(bank));
    else if (tx_result_of(txn_commit(t, TXN_COMPLETED, &e)) != TX_RESULT_COMMITTED)
        printf("%s\n", e.msg); /* rolled back, or in doubt: transfer.c tells them apart */
    else
        rc = 0;
    if (rc == 0)
        printf("committed: %d of %s\n", n, item);
    txn_free(t); /* rolls back if the transaction has not ended, in the service too */
    return rc;
}

int main(int argc, char **argv)
{
    PGconn *bank = PQconnectdb(argc > 1 ? argv[1] : "");
    tx_client *client = NULL;
    struct tx_error e;
    int rc = -1;

    if (argc < 4)
        printf("usage: order CONNINFO PORT ITEM [N]\n");
    else if (PQstatus(bank) != CONNECTION_OK)
        printf("%s", PQerrorMessage(bank));
    else if (tx_client_open(&client, NULL, &e) != 0)
        printf("%s\n", e.msg);
    else
        rc = order(client, bank, argv[2], argv[3], argc > 4 ? atoi(argv[4]) : 1);
    tx_client_close(client);
    PQfinish(bank);
    return rc != 0;
}
