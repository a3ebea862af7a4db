/* audit: formats audit lines and writes them, and limits the lines about repeated denials. */
#include "coordinator/auth/audit.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/log.h"
#include "libtx/shared/util/utf8.h"

enum {
    VALUE_LIMIT_BYTES = 512, /* a longer value is cut, and ends in an ellipsis */
    KEY_PREFIX = 8,          /* how many leading characters of a key are logged */
    /* Counters that unknown keys may use, so that some remain for known ones. */
    UNKNOWN_REPEATS = AUDIT_REPEATS / 2,
};

/* Recently refused programs */

static struct lockout *lockouts_find_slot(struct lockouts *l, const uint8_t key[KEY_SIZE])
{
    struct lockout *oldest = &l->items[0];

    for (size_t i = 0; i < LOCKOUT_LIMIT; i++) {
        if (l->items[i].seen_ms != 0 && key_equal(l->items[i].key, key))
            return &l->items[i];
        if (l->items[i].seen_ms < oldest->seen_ms)
            oldest = &l->items[i];
    }
    return oldest;
}

static void lockouts_note(struct lockouts *l, uint64_t now, const struct audit_entry *entry)
{
    struct lockout *o = lockouts_find_slot(l, entry->key);

    memcpy(o->key, entry->key, KEY_SIZE);
    snprintf(o->name, sizeof o->name, "%s", entry->name != NULL ? entry->name : "");
    snprintf(o->why, sizeof o->why, "%s", entry->error != NULL ? entry->error : "");
    snprintf(o->agent, sizeof o->agent, "%s", entry->agent != NULL ? entry->agent : "");
    o->seen_ms = now;
}

const struct lockout *lockouts_get(const struct lockouts *l, uint64_t now, size_t i)
{
    for (size_t k = 0; k < LOCKOUT_LIMIT; k++) {
        if (l->items[k].seen_ms != 0 && now - l->items[k].seen_ms <= LOCKOUT_MS && i-- == 0)
            return &l->items[k];
    }
    return NULL;
}

/* Formatting an audit line */

struct audit_line {
    char *out;
    size_t len;
};

static void audit_line_put(struct audit_line *l, const char *text, size_t n)
{
    if (n > AUDIT_LINE - 1 - l->len)
        n = AUDIT_LINE - 1 - l->len;
    memcpy(l->out + l->len, text, n);
    l->len += n;
    l->out[l->len] = '\0';
}

static bool is_plain(const char *value)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.:/@,*+-";

    return *value != '\0' && value[strspn(value, plain)] == '\0' && strlen(value) < VALUE_LIMIT_BYTES;
}

/* Writes one character of a quoted value. Returns how many bytes of `p` it took. */
static size_t put_character(struct audit_line *l, const char *p)
{
    size_t n = utf8_visible_length(p);
    char hex[8];

    if (n == 0) {
        snprintf(hex, sizeof hex, "\\x%02x", (unsigned)(unsigned char)*p);
        audit_line_put(l, hex, strlen(hex));
        return 1;
    }
    if (*p == '"' || *p == '\\')
        audit_line_put(l, "\\", 1);
    audit_line_put(l, p, n);
    return n;
}

static void put_value(struct audit_line *l, const char *value)
{
    size_t limit = l->len + VALUE_LIMIT_BYTES;

    if (is_plain(value)) {
        audit_line_put(l, value, strlen(value));
        return;
    }
    audit_line_put(l, "\"", 1);
    while (*value != '\0' && l->len < limit)
        value += put_character(l, value);
    if (*value != '\0')
        audit_line_put(l, "…", strlen("…"));
    audit_line_put(l, "\"", 1);
}

/* Writes nothing if `value` is NULL. */
static void put_pair(struct audit_line *l, const char *name, const char *value)
{
    if (value == NULL)
        return;
    if (l->len > 0)
        audit_line_put(l, " ", 1);
    audit_line_put(l, name, strlen(name));
    audit_line_put(l, "=", 1);
    put_value(l, value);
}

void audit_format(const struct audit_entry *entry, char out[AUDIT_LINE])
{
    static const char *const outcomes[] = {"begun", "ok", "unknown", "refused", "denied"};
    struct audit_line l = {.out = out};
    char key[KEY_TEXT_SIZE] = "", count[24];

    *out = '\0';
    if (entry->key != NULL)
        key_format(entry->key, key);
    key[KEY_PREFIX] = '\0';
    put_pair(&l, "name", entry->name != NULL ? entry->name : "");
    put_pair(&l, "key", key);
    put_pair(&l, "act", entry->act);
    put_pair(&l, "what", entry->what);
    for (size_t i = 0; i < AUDIT_MORE; i++)
        put_pair(&l, entry->more[i].name, entry->more[i].value);
    put_pair(&l, "outcome", outcomes[entry->outcome]);
    snprintf(count, sizeof count, "%llu", (unsigned long long)entry->count);
    put_pair(&l, "count", entry->count > 0 ? count : NULL);
    put_pair(&l, "error", entry->error);
}

/* Opening and writing */

/* Counts repetitions of one denial: the same action, tried with the same key. */
struct repeat {
    bool used, known, has_key;
    uint8_t key[KEY_SIZE];
    char name[NAME_LIMIT + 1], act[32], error[TEXT_LIMIT + 1];
    uint64_t since, count; /* when the denial was last logged, and how often it has recurred since */
};

struct audit {
    struct audit_file *file;          /* NULL if the lines go to the daemon's log */
    struct repeat firsts[AUDIT_KEYS]; /* for each known key, counts the first action that it was denied */
    struct repeat repeats[AUDIT_REPEATS];
    struct repeat others; /* counts the denials that got no counter of their own */
    struct lockouts lockouts;
};

int audit_open(struct audit **out, const char *path, struct tx_error *e)
{
    struct audit *a = calloc(1, sizeof *a);
    int rc;

    if (a == NULL)
        return err_set(e, TX_ENOMEM, "out of memory");
    rc = path != NULL ? audit_file_open(&a->file, path, e) : TX_OK;
    if (rc != TX_OK) {
        free(a);
        return rc;
    }
    *out = a;
    return TX_OK;
}

void audit_reopen(struct audit *a)
{
    if (a->file != NULL)
        audit_file_reopen(a->file);
}

bool audit_is_stalled(struct audit *a)
{
    return a->file != NULL ? audit_file_is_stalled(a->file) : log_is_stalled();
}

void audit_drain(struct audit *a)
{
    if (a->file != NULL)
        audit_file_drain(a->file);
}

static void emit(struct audit *a, const struct audit_entry *entry)
{
    char text[AUDIT_LINE];

    audit_format(entry, text);
    if (a->file != NULL)
        audit_file_write(a->file, text);
    else
        log_vital_line(LOG_AUDIT, "audit", "%s", text);
}

/* Counting repeated denials */

static bool repeat_matches(const struct repeat *r, const struct audit_entry *entry)
{
    return r->used && r->has_key == (entry->key != NULL) &&
           (entry->key == NULL || key_equal(r->key, entry->key)) &&
           strncmp(r->act, entry->act, sizeof r->act - 1) == 0;
}

static struct repeat *repeat_search(struct repeat *repeats, size_t n, const struct audit_entry *entry)
{
    for (size_t i = 0; i < n; i++) {
        if (repeat_matches(&repeats[i], entry))
            return &repeats[i];
    }
    return NULL;
}

static struct repeat *repeat_free_slot(struct repeat *repeats, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!repeats[i].used)
            return &repeats[i];
    }
    return NULL;
}

/* Returns a free counter in `firsts`; NULL if the key is unknown or has one already, or if all are taken. */
static struct repeat *repeat_reserved_slot(struct audit *a, const struct audit_entry *entry)
{
    if (entry->name == NULL || entry->key == NULL)
        return NULL;
    for (size_t i = 0; i < AUDIT_KEYS; i++) {
        if (a->firsts[i].used && key_equal(a->firsts[i].key, entry->key))
            return NULL;
    }
    return repeat_free_slot(a->firsts, AUDIT_KEYS);
}

static bool may_take_shared_slot(const struct audit *a, const struct audit_entry *entry)
{
    size_t unknown = 0;

    for (size_t i = 0; i < AUDIT_REPEATS; i++)
        unknown += a->repeats[i].used && !a->repeats[i].known;
    return entry->name != NULL || unknown < UNKNOWN_REPEATS;
}

/* Returns the counter for this denial, or NULL if none is free. */
static struct repeat *repeat_find(struct audit *a, const struct audit_entry *entry)
{
    struct repeat *r = repeat_search(a->firsts, AUDIT_KEYS, entry);

    if (r == NULL)
        r = repeat_search(a->repeats, AUDIT_REPEATS, entry);
    if (r == NULL)
        r = repeat_reserved_slot(a, entry);
    if (r == NULL && may_take_shared_slot(a, entry))
        r = repeat_free_slot(a->repeats, AUDIT_REPEATS);
    return r;
}

static void repeat_begin(struct repeat *r, uint64_t now, const struct audit_entry *entry)
{
    *r = (struct repeat){.used = true, .known = entry->name != NULL, .since = now};
    r->has_key = entry->key != NULL;
    if (r->has_key)
        memcpy(r->key, entry->key, KEY_SIZE);
    snprintf(r->name, sizeof r->name, "%s", r->known ? entry->name : "");
    snprintf(r->act, sizeof r->act, "%s", entry->act);
}

static void repeat_count(struct repeat *r, const struct audit_entry *entry)
{
    r->count++;
    snprintf(r->error, sizeof r->error, "%s", entry->error != NULL ? entry->error : "");
}

/* Reports the denials counted since the last line. If there were none, frees the counter. */
static void repeat_report(struct audit *a, struct repeat *r, uint64_t now)
{
    struct audit_entry entry = {.act = r->act, .outcome = AUDIT_DENIED, .count = r->count};

    if (r->count == 0) {
        r->used = false;
        return;
    }
    entry.name = r->known ? r->name : NULL;
    entry.key = r->has_key ? r->key : NULL;
    entry.error = *r->error != '\0' ? r->error : NULL;
    emit(a, &entry);
    r->count = 0;
    r->since = now;
}

static void record_denial(struct audit *a, uint64_t now, const struct audit_entry *entry)
{
    static const struct audit_entry others = {.act = "others"};
    struct repeat *r = repeat_find(a, entry);

    if (r == NULL) {
        if (!a->others.used)
            repeat_begin(&a->others, now, &others);
        repeat_count(&a->others, entry);
    } else if (r->used) {
        repeat_count(r, entry);
    } else {
        repeat_begin(r, now, entry);
        emit(a, entry);
    }
}

const struct lockouts *audit_lockouts(const struct audit *a)
{
    return &a->lockouts;
}

void audit_admit_agent(struct audit *a, const char *agent)
{
    for (struct lockout *o = a->lockouts.items; o < a->lockouts.items + LOCKOUT_LIMIT; o++) {
        if (*o->agent != '\0' && strcmp(o->agent, agent) == 0)
            *o = (struct lockout){0};
    }
}

void audit_write(struct audit *a, uint64_t now, const struct audit_entry *entry)
{
    if (entry->locked_out && entry->key != NULL)
        lockouts_note(&a->lockouts, now, entry);
    if (entry->outcome == AUDIT_DENIED)
        record_denial(a, now, entry);
    else
        emit(a, entry);
}

static void repeats_report_due(struct audit *a, struct repeat *repeats, size_t n, uint64_t now)
{
    for (size_t i = 0; i < n; i++) {
        if (repeats[i].used && now - repeats[i].since >= AUDIT_WINDOW_MS)
            repeat_report(a, &repeats[i], now);
    }
}

static void report_denials(struct audit *a, uint64_t now)
{
    repeats_report_due(a, a->firsts, AUDIT_KEYS, now);
    repeats_report_due(a, a->repeats, AUDIT_REPEATS, now);
    repeats_report_due(a, &a->others, 1, now);
}

/* Keeps counting during a stall. No counter is freed then, so each causes at most one waiting line. */
void audit_tick(struct audit *a, uint64_t now)
{
    if (!audit_is_stalled(a))
        report_denials(a, now);
}

void audit_close(struct audit *a)
{
    if (a == NULL)
        return;
    report_denials(a, UINT64_MAX);
    if (a->file != NULL)
        audit_file_close(a->file);
    free(a);
}
