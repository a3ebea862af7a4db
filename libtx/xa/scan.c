/* scan: keeps the table of a broker's prepared branches. */
#include "libtx/xa/scan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LISTED_LIMIT = 1000000 };

struct xa_listed *xa_scan_find(const struct xa_scan *s, const struct txid *id, unsigned branch)
{
    const struct xa_listed wanted = {.key = {*id, branch}};
    struct xa_listed *l;

    HASH_FIND(hh, s->listed, &wanted.key, sizeof wanted.key, l);
    return l;
}

static struct xa_listed *add(struct xa_scan *s, const struct txid *id, unsigned branch)
{
    struct xa_listed *l = HASH_COUNT(s->listed) < LISTED_LIMIT ? malloc(sizeof *l) : NULL;

    if (l == NULL)
        return NULL;
    *l = (struct xa_listed){.key = {*id, branch}, .since_ms = clock_now_ms()};
    HASH_ADD(hh, s->listed, key, sizeof l->key, l);
    if (l->hh.tbl != NULL)
        return l;
    free(l);
    return NULL;
}

/* Ignores the branches of other groups. */
static void on_found(void *scan, const char *gid)
{
    struct xa_scan *s = scan;
    struct xa_listed *l;
    struct txid id;
    unsigned branch;

    if (s->group == 0 || !gid_parse(gid, &id, &branch) || id.group != s->group)
        return;
    l = xa_scan_find(s, &id, branch);
    if (l == NULL)
        l = add(s, &id, branch);
    if (l == NULL)
        s->is_incomplete = true;
    else
        l->number = s->number;
}

static void drop_unseen(struct xa_scan *s)
{
    struct xa_listed *l, *next;

    HASH_ITER(hh, s->listed, l, next)
    {
        if (l->number == s->number)
            continue;
        HASH_DEL(s->listed, l);
        free(l);
    }
}

/* Keeps only characters that JSON need not escape, because answers to the leader quote the error. */
void xa_scan_fail(struct xa_scan *s, const char *error)
{
    s->is_up = false;
    snprintf(s->error, sizeof s->error, "%s", *error != '\0' ? error : "the broker gives no reason");
    for (unsigned char *c = (unsigned char *)s->error; *c != '\0'; c++) {
        if (*c < ' ' || *c > '~' || *c == '"' || *c == '\\')
            *c = ' ';
    }
}

static int request_list(struct xa_scan *s, const struct xa_server *server, char text[XA_TEXT_SIZE])
{
    s->number++;
    s->is_incomplete = false;
    xa_wait_begin(&s->wait);
    return server->list(server->arg, on_found, s, text);
}

bool xa_scan_run(struct xa_scan *s, const struct xa_server *server)
{
    char text[XA_TEXT_SIZE] = "";
    int code =
        s->wait.is_pending ? server->resume(server->arg, on_found, s, text) : request_list(s, server, text);

    if (!xa_wait_take(&s->wait, code))
        return false;
    if (code != XA_OK) {
        xa_scan_fail(s, text);
        return false;
    }
    drop_unseen(s);
    wire_name_make_plain(s->identity, text);
    s->as_of_ms = s->wait.requested_ms;
    s->is_up = true;
    if (s->is_incomplete)
        xa_scan_fail(s, "no memory for the list of prepared branches");
    return s->is_up;
}

void xa_scan_remove(struct xa_scan *s, const struct txid *id, unsigned branch)
{
    struct xa_listed *l = xa_scan_find(s, id, branch);

    if (l == NULL)
        return;
    HASH_DEL(s->listed, l);
    free(l);
}

bool xa_scan_is_of_other_server(const struct xa_scan *s, const char *prepared_on)
{
    return *prepared_on != '\0' && strcmp(prepared_on, s->identity) != 0;
}

void xa_scan_release(struct xa_scan *s)
{
    s->number++;
    drop_unseen(s);
}
