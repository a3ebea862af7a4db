/* foreign: translates the parameters of other drivers' URLs. The tables hold lists of words, in lower case and
 * without _ and -, so that one word stands for ssl-mode, ssl_mode and sslMode. */
#include "participant/settings/foreign.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PG = 1 << PAIRS_POSTGRESQL, MYSQL = 1 << PAIRS_MYSQL, REDIS = 1 << PAIRS_REDIS };

static bool has_word(const char *list, const char *word)
{
    char plain[2 * PAIR_KEYWORD_SIZE] = "";
    size_t n = 0;

    for (; *word != '\0' && n < sizeof plain; word++) {
        if (strchr("_- ", *word) == NULL)
            plain[n++] = (char)tolower((unsigned char)*word);
    }
    for (; *list != '\0'; list += strcspn(list, " "), list += strspn(list, " ")) {
        if (strcspn(list, " ") == n && memcmp(list, plain, n) == 0)
            return true;
    }
    return false;
}

/* TLS */

enum tls_wish {
    TLS_OFF = 1,
    TLS_PREFERRED = 2, /* if the server has it */
    TLS_ON = 4,
    TLS_CHECK_AUTHORITY = 8,
    TLS_CHECK_NAME = 16,
    TLS_CHECK_NOTHING = 32, /* counts only if no other parameter asks for a check */
    TLS_CHECKS = TLS_CHECK_AUTHORITY | TLS_CHECK_NAME,
};

#define YES "true on yes 1"
#define NO "false off no 0"

/* clang-format off */
static const struct tls_parameter {
    unsigned long kinds;
    const char *keywords, *values;
    unsigned wishes;
} tls_parameters[] = {
    {PG | MYSQL,    "sslmode ssl",             "disabled disable",                     TLS_OFF},
    {PG | MYSQL,    "sslmode ssl tls",         "preferred prefer allow",               TLS_PREFERRED},
    {PG,            "sslmode ssl",             "require required noverify",            TLS_ON | TLS_CHECK_NOTHING},
    {MYSQL,         "sslmode ssl",             "required require",                     TLS_ON},
    {PG | MYSQL,    "sslmode ssl",             "verifyca",                             TLS_CHECK_AUTHORITY},
    {PG | MYSQL,    "sslmode ssl",             "verifyidentity verifyfull",            TLS_CHECK_NAME},
    /* Prisma */
    {PG | MYSQL,    "sslaccept",               "strict",                               TLS_CHECK_NAME},
    {PG,            "sslaccept",               "acceptinvalidcerts",                   0},
    {MYSQL,         "sslaccept",               "acceptinvalidcerts",                   TLS_ON | TLS_CHECK_NOTHING},
    /* mysql2 */
    {MYSQL,         "ssl",                     "{\"rejectunauthorized\":true} {}",     TLS_CHECK_NAME},
    {MYSQL,         "ssl",                     "{\"rejectunauthorized\":false}",       TLS_ON | TLS_CHECK_NOTHING},
    /* Go */
    {MYSQL | REDIS, "tls",                     YES,                                    TLS_CHECK_NAME},
    {MYSQL | REDIS, "tls",                     NO,                                     TLS_OFF},
    {MYSQL,         "tls",                     "skipverify",                           TLS_ON | TLS_CHECK_NOTHING},
    {REDIS,         "skipverify",              YES,                                    TLS_CHECK_NOTHING},
    {REDIS,         "skipverify",              NO,                                     0},
    /* JDBC */
    {PG | MYSQL,    "usessl requiressl",       YES,                                    TLS_ON},
    {PG | MYSQL,    "usessl",                  NO,                                     TLS_OFF},
    {PG | MYSQL,    "requiressl",              NO,                                     0},
    {MYSQL,         "sslmode",                 "trust",                                TLS_ON | TLS_CHECK_NOTHING},
    {MYSQL,         "verifyservercertificate", YES,                                    TLS_CHECK_AUTHORITY},
    {MYSQL,         "verifyservercertificate", NO,                                     TLS_CHECK_NOTHING},
    {MYSQL,         "trustservercertificate",  YES,                                    TLS_CHECK_NOTHING},
    {MYSQL,         "trustservercertificate",  NO,                                     0},
    {PG,            "sslfactory",              "org.postgresql.ssl.nonvalidatingfactory", TLS_CHECK_NOTHING},
    /* Python */
    {MYSQL,         "ssldisabled",             YES,                                    TLS_OFF},
    {MYSQL,         "ssldisabled",             NO,                                     TLS_PREFERRED},
    {MYSQL,         "sslverifycert",           YES,                                    TLS_CHECK_AUTHORITY},
    {MYSQL,         "sslverifycert",           NO,                                     TLS_CHECK_NOTHING},
    {MYSQL | REDIS, "sslverifyidentity sslcheckhostname", YES,                         TLS_CHECK_NAME},
    {MYSQL | REDIS, "sslverifyidentity sslcheckhostname", NO,                          0},
    {REDIS,         "sslcertreqs",             "required certrequired optional certoptional", TLS_CHECK_AUTHORITY},
    {REDIS,         "sslcertreqs",             "none certnone",                        TLS_ON | TLS_CHECK_NOTHING},
};
/* clang-format on */

enum { TLS_PARAMETER_COUNT = sizeof tls_parameters / sizeof *tls_parameters };

/* Adds what a pair asks for to *wishes. TX_ENOTFOUND: the table lacks the keyword; TX_EINVAL: the value. */
static int read_wishes(const struct pairs *p, const char *keyword, const char *value, unsigned *wishes)
{
    int rc = TX_ENOTFOUND;

    for (const struct tls_parameter *t = tls_parameters; t < tls_parameters + TLS_PARAMETER_COUNT; t++) {
        if ((t->kinds & 1u << p->syntax) == 0 || !has_word(t->keywords, keyword))
            continue;
        if (has_word(t->values, value)) {
            *wishes |= t->wishes;
            return TX_OK;
        }
        rc = TX_EINVAL;
    }
    return rc;
}

static bool is_own_tls_setting(const struct pairs *p, const struct pair *pair)
{
    if (strcmp(pair->keyword, "ssl") == 0)
        return strcmp(pair->value, "on") == 0 || strcmp(pair->value, "off") == 0;
    return p->syntax == PAIRS_POSTGRESQL && strcmp(pair->keyword, "sslmode") == 0 &&
           strcmp(pair->value, "no-verify") != 0;
}

static int set_pair(struct pairs *p, const char *keyword, const char *value, struct tx_error *e)
{
    pairs_remove(p, keyword);
    return pairs_add(p, keyword, value, e);
}

static int set_sslmode(struct pairs *p, unsigned wishes, struct tx_error *e)
{
    const char *mode = wishes & TLS_CHECK_NAME        ? "verify-full"
                       : wishes & TLS_CHECK_AUTHORITY ? "verify-ca"
                       : wishes & TLS_ON              ? "require"
                       : wishes & TLS_PREFERRED       ? "prefer"
                       : wishes & TLS_OFF             ? "disable"
                                                      : NULL;

    return mode != NULL ? set_pair(p, "sslmode", mode, e) : TX_OK;
}

/* The drivers for MariaDB and Redis cannot check the authority alone, so they check the name too. */
static int set_switches(struct pairs *p, unsigned wishes, struct tx_error *e)
{
    int rc = TX_OK;

    if (wishes & TLS_OFF)
        return set_pair(p, "ssl", "off", e);
    if (wishes & (TLS_ON | TLS_CHECKS))
        rc = set_pair(p, "ssl", "on", e);
    else if (wishes & TLS_PREFERRED)
        rc = set_pair(p, "ssl-mode", "PREFERRED", e);
    if (rc == TX_OK && (wishes & (TLS_CHECKS | TLS_CHECK_NOTHING)) && !pairs_has(p, "ssl-verify", NULL))
        rc = pairs_add(p, "ssl-verify", wishes & TLS_CHECKS ? "on" : "off", e);
    return rc;
}

/* Combines the wishes with the kind's own settings. The strictest counts, whatever their order. */
static int grant_wishes(struct pairs *p, unsigned wishes, struct tx_error *e)
{
    const char *mode = pairs_find(p, "sslmode");

    if (mode != NULL && read_wishes(p, "sslmode", mode, &wishes) != TX_OK)
        return err_set(e, TX_EINVAL, "sslmode: write disable, prefer, require, verify-ca or verify-full");
    if (pairs_has(p, "ssl", NULL))
        wishes |= pairs_has(p, "ssl", "on") ? TLS_ON : TLS_OFF;
    if ((wishes & TLS_OFF) &&
        ((wishes & (TLS_PREFERRED | TLS_ON | TLS_CHECKS)) || pairs_has(p, "ssl-verify", "on")))
        return err_set(e, TX_EINVAL, "one setting needs TLS, and another switches it off; remove one of them");
    if ((wishes & TLS_CHECKS) && pairs_has(p, "ssl-verify", "off"))
        return err_set(e, TX_EINVAL, "another setting needs verification; remove it, or ssl-verify=off");
    if (p->ssl_means_verified && (wishes & TLS_ON) && (wishes & (TLS_CHECKS | TLS_CHECK_NOTHING)) == 0 &&
        !pairs_has(p, "ssl-verify", "off"))
        wishes |= TLS_CHECK_NAME;
    return p->syntax == PAIRS_POSTGRESQL ? set_sslmode(p, wishes, e) : set_switches(p, wishes, e);
}

static int translate_tls(struct pairs *p, struct tx_error *e)
{
    static const char *const own[] = {[PAIRS_POSTGRESQL] = "sslmode=verify-full sslrootcert=FILE",
                                      [PAIRS_MYSQL] = "ssl-ca=FILE",
                                      [PAIRS_REDIS] = "ssl-ca=FILE"};
    unsigned wishes = 0;

    for (size_t i = p->n; i-- > 0;) {
        const struct pair *pair = &p->items[i];
        int rc;

        if (is_own_tls_setting(p, pair))
            continue;
        rc = read_wishes(p, pair->keyword, pair->value, &wishes);
        if (rc == TX_OK)
            pairs_remove_at(p, i);
        else if (strcmp(pair->keyword, "ssl") == 0)
            return err_set(e, TX_EINVAL, "ssl: write on or off, and a blank before the next setting");
        else if (rc == TX_EINVAL)
            return err_set(e, TX_EINVAL, "%s: the value is unknown; correct it, or write %s in its place",
                           pair->keyword, own[p->syntax]);
    }
    return wishes != 0 ? grant_wishes(p, wishes, e) : TX_OK;
}

/* Other parameters */

enum action {
    RENAME,  /* to `text` */
    DROP,    /* it concerns the driver's pool, caches, timeouts or types; the agent has its own */
    SESSION, /* it sets PostgreSQL's variable `text`, which remote statements need too */
    REFUSE,  /* `text` is the remedy */
};

static const struct parameter {
    unsigned kinds;
    enum action action;
    const char *keywords, *text;
} parameters[] = {
    {PG | MYSQL | REDIS, RENAME, "username", "user"},
    {PG | MYSQL, RENAME, "database", "dbname"},
    {PG, RENAME, "applicationname", "application_name"},
    {PG, RENAME, "connecttimeout", "connect_timeout"},
    {MYSQL, RENAME, "socket socketpath unixsocket localsocket", "unix_socket"},
    {MYSQL | REDIS, RENAME, "sslca sslcacerts serversslcert", "ssl-ca"},
    {MYSQL | REDIS, RENAME, "sslcert sslcertfile", "ssl-cert"},
    {MYSQL | REDIS, RENAME, "sslkey sslkeyfile", "ssl-key"},
    {REDIS, RENAME, "virtualhost database", "db"},
    {PG, SESSION, "schema currentschema searchpath", "search_path"},
    {PG, SESSION, "timezone", "TimeZone"},
    {PG | MYSQL | REDIS, DROP, "connectionlimit pooltimeout poolsize sockettimeout tcpkeepalive", NULL},
    {PG | MYSQL, DROP,
     "statementcachesize maxconnectionlifetime maxidleconnectionlifetime connmaxage connhealthchecks "
     "atomicrequests",
     NULL},
    {PG, DROP,
     "pgbouncer uselibpqcompat preparedstatementcachesize poolmaxconns poolminconns poolmaxconnlifetime "
     "poolmaxconnidletime poolhealthcheckperiod defaultqueryexecmode statementcachecapacity binaryparameters "
     "preparethreshold rewritebatchedinserts stringtype logintimeout defaultrowfetchsize",
     NULL},
    {MYSQL | REDIS, DROP, "timeout connecttimeout readtimeout writetimeout", NULL},
    {MYSQL, DROP,
     "charset collation useunicode characterencoding binaryprefix parsetime loc timezone servertimezone "
     "connectiontimezone uselegacydatetimecode zerodatetimebehavior tinyint1isbit datestrings decimalnumbers "
     "supportbignumbers bignumberstrings interpolateparams multistatements multiplestatements "
     "allowmultiqueries rewritebatchedstatements cacheprepstmts prepstmtcachesize prepstmtcachesqllimit "
     "useserverprepstmts autoreconnect allowpublickeyretrieval waitforconnections queuelimit authplugin "
     "autocommit",
     NULL},
    {REDIS, DROP,
     "socketconnecttimeout socketkeepalive retryontimeout healthcheckinterval maxconnections decoderesponses "
     "encoding protocol clientname family dialtimeout maxretries minidleconns maxidleconns",
     NULL},
    {PG | MYSQL, REFUSE,
     "sslidentity keystore truststore clientcertificatekeystoreurl trustcertificatekeystoreurl",
     "export its certificates and keys as PEM files, and name those"},
    {MYSQL | REDIS, REFUSE,
     "sslcipher sslciphers tlsversion tlsversions sslminversion enabledtlsprotocols enabledsslprotocolsuites",
     "enforce it on the server, and remove it here"},
    {MYSQL | REDIS, REFUSE, "sslcapath sslcadata", "name one PEM file with ssl-ca"},
};

static const struct parameter *find_parameter(const struct pairs *p, const char *keyword)
{
    static const struct parameter session_zone = {MYSQL, REFUSE, NULL,
                                                  "remove it, or set the server's default_time_zone"};

    /* Go's time_zone is a variable of the session, while Node's timezone only converts values. */
    if (p->syntax == PAIRS_MYSQL && strcmp(keyword, "time_zone") == 0)
        return &session_zone;
    for (size_t i = 0; i < sizeof parameters / sizeof *parameters; i++) {
        if ((parameters[i].kinds & 1u << p->syntax) != 0 && has_word(parameters[i].keywords, keyword))
            return &parameters[i];
    }
    return NULL;
}

/* Prisma's sslcert is the server's authority. For libpq it is the client's certificate. */
static bool is_prismas_authority(const struct pairs *p, const char *keyword)
{
    if (strcmp(keyword, "sslcert") != 0)
        return false;
    for (const struct pair *pair = p->items; pair < p->items + p->n; pair++) {
        if (has_word("sslkey sslkeyfile sslrootcert sslca sslcacerts serversslcert", pair->keyword))
            return false;
    }
    return p->syntax != PAIRS_POSTGRESQL || pairs_has(p, "sslaccept", NULL) || pairs_has(p, "schema", NULL) ||
           pairs_has(p, "connection_limit", NULL) || pairs_has(p, "pgbouncer", NULL);
}

static void rename_pair(struct pair *pair, const char *keyword)
{
    snprintf(pair->keyword, sizeof pair->keyword, "%s", keyword);
}

/* Writes the variable as libpq's `options` take it. Prisma's schema is one name, in which case matters. */
static void put_option(FILE *f, const char *variable, const struct pair *pair)
{
    const char *c = pair->value;
    bool is_quoted =
        strcmp(pair->keyword, "schema") == 0 && c[strspn(c, "abcdefghijklmnopqrstuvwxyz0123456789_")] != '\0';

    fprintf(f, "%s-c %s=%s", ftell(f) > 0 ? " " : "", variable, is_quoted ? "\"" : "");
    for (; *c != '\0'; c++) {
        if (*c == '\\' || isspace((unsigned char)*c))
            fputc('\\', f);
        else if (*c == '"' && is_quoted)
            fputc('"', f);
        fputc(*c, f);
    }
    fputs(is_quoted ? "\"" : "", f);
}

static int translate_each(struct pairs *p, FILE *options, struct tx_error *e)
{
    for (size_t i = 0; i < p->n;) {
        struct pair *pair = &p->items[i];
        const struct parameter *known = find_parameter(p, pair->keyword);

        if (known == NULL) {
            i++;
        } else if (known->action == RENAME) {
            rename_pair(&p->items[i++], known->text);
        } else if (known->action == REFUSE) {
            return err_set(e, TX_EINVAL, "the agent cannot obey %s; %s", pair->keyword, known->text);
        } else {
            if (known->action == SESSION && *pair->value != '\0')
                put_option(options, known->text, pair);
            pairs_remove_at(p, i);
        }
    }
    return TX_OK;
}

static int translate_others(struct pairs *p, struct tx_error *e)
{
    const char *given = pairs_has(p, "options", NULL) ? pairs_find(p, "options") : "";
    char *options = NULL;
    size_t size;
    FILE *f = open_memstream(&options, &size);
    int rc;

    if (f == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    fputs(given, f);
    rc = translate_each(p, f, e);
    if (fclose(f) != 0 || options == NULL)
        rc = err_set(e, TX_ENOMEM, "out of memory");
    else if (rc == TX_OK && strcmp(options, given) != 0)
        rc = set_pair(p, "options", options, e);
    free(options);
    return rc;
}

/* pg8000 names the socket's file. libpq takes its directory and the port. */
static int translate_socket_file(struct pairs *p, struct tx_error *e)
{
    static const char name[] = "/.s.PGSQL.";
    const char *file = pairs_find(p, "unix_sock"), *end;
    char path[PAIR_VALUE_SIZE];
    int rc;

    if (p->syntax != PAIRS_POSTGRESQL || file == NULL)
        return TX_OK;
    end = strrchr(file, '/');
    if (*file != '/' || strlen(file) >= sizeof path || strncmp(end, name, strlen(name)) != 0 ||
        end[strlen(name)] == '\0')
        return err_set(e, TX_EINVAL, "unix_sock: write /DIRECTORY/.s.PGSQL.PORT");
    snprintf(path, sizeof path, "%.*s", end > file ? (int)(end - file) : 1, file);
    rc = set_pair(p, "host", path, e);
    if (rc == TX_OK)
        rc = set_pair(p, "port", end + strlen(name), e);
    pairs_remove(p, "unix_sock");
    return rc;
}

int foreign_translate(struct pairs *p, struct tx_error *e)
{
    int rc;

    for (struct pair *pair = p->items; pair < p->items + p->n; pair++) {
        if (is_prismas_authority(p, pair->keyword))
            rename_pair(pair, p->syntax == PAIRS_POSTGRESQL ? "sslrootcert" : "ssl-ca");
    }
    rc = translate_socket_file(p, e);
    if (rc == TX_OK)
        rc = translate_tls(p, e);
    return rc == TX_OK ? translate_others(p, e) : rc;
}
