/* pairs: turns a resource's settings, as people write them, into a list of keywords and values. Reads no files.
 *
 * The text consists of keyword=value pairs in libpq's style, and may have a URL among them. If a keyword is
 * repeated, its last value counts. A typing error can put a password anywhere, so no message quotes a value. */
#ifndef ASSENT_PARTICIPANT_SETTINGS_PAIRS_H
#define ASSENT_PARTICIPANT_SETTINGS_PAIRS_H

#include "libtx/shared/util/conf.h"
#include "libtx/shared/util/conninfo.h"

enum { PAIRS_LIMIT = 128 };

enum pairs_syntax { PAIRS_POSTGRESQL, PAIRS_MYSQL, PAIRS_REDIS };

struct pair {
    char keyword[PAIR_KEYWORD_SIZE];
    char *value;      /* owned */
    bool is_quotable; /* the keyword is a URL's parameter that cannot be a part of a password */
};

struct pairs {
    enum pairs_syntax syntax;
    struct pair items[PAIRS_LIMIT];
    size_t n;
    bool has_secret;
    bool has_host_port; /* a port came from host=HOST:PORT */
    bool has_url;
    bool ssl_means_verified; /* the URL is for a JDBC driver that verifies the server by default */
    bool has_driver_url;     /* the URL's scheme is NAME+DRIVER */
    bool has_tls_url;        /* the scheme is rediss or valkeys */
};

/* How a kind of database reads its settings. Each kind defines one as settings_KIND (db/kind.h). */
struct pairs_rules {
    enum pairs_syntax syntax;
    /* Checks the settings without reading their files. TX_EINVAL, TX_ENOMEM. */
    int (*check)(const struct pairs *p, struct tx_error *e);
};

/* Release `p` also after an error. TX_EINVAL, TX_ENOMEM. */
int pairs_parse(struct pairs *p, enum pairs_syntax syntax, const char *text, struct tx_error *e);
/* Wipes and frees the values. */
void pairs_release(struct pairs *p);
/* Appends a copy of the pair, in its usual spelling. TX_EINVAL, TX_ENOMEM. */
int pairs_add(struct pairs *p, const char *keyword, const char *value, struct tx_error *e);
/* Returns the keyword's last value, or NULL. */
const char *pairs_find(const struct pairs *p, const char *keyword);
/* Whether the keyword's last value is `value`; NULL: any. */
bool pairs_has(const struct pairs *p, const char *keyword, const char *value);
/* These remove one item, or all with the keyword, and keep the order of the others. */
void pairs_remove_at(struct pairs *p, size_t i);
void pairs_remove(struct pairs *p, const char *keyword);
/* Returns the pairs as text, without the keyword `except` ("": none). The caller frees it. NULL: out of memory.
 */
char *pairs_format(const struct pairs *p, const char *except);
/* Stores each value in its key's target. TX_EINVAL: an unknown keyword or a wrong value; TX_ENOMEM. */
int pairs_store(const struct pairs *p, const struct conf_key *keys, struct tx_error *e);
/* Reports that item `i` has an unknown keyword, and returns TX_EINVAL. `known` names the right ones. */
int pairs_refuse_keyword(const struct pairs *p, size_t i, const char *known, struct tx_error *e);

#endif
