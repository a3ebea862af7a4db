/*
 * A simplified uthash for the analyzers: the table takes over an added element, and a lookup returns any
 * element or NULL. The real macros confuse them. They follow every round of the hash function, and assume that
 * a removed and freed element is still linked.
 */
#ifndef LINT_MODEL_UTHASH_H
#define LINT_MODEL_UTHASH_H

#include <stddef.h>
#include <string.h>

typedef struct UT_hash_handle {
    void *tbl, *prev, *next;
} UT_hash_handle;

/* Returns NULL if memory ran out and the element was not added. */
void *lint_keeps(void *head, void *element, const void *key, size_t length);
void lint_gives_back(void *head, void *element);
void *lint_some(const void *head, const void *key, size_t length);
unsigned lint_count(const void *head);

#define HASH_ADD(hh, head, field, length, add) \
    ((add)->hh.tbl = lint_keeps(&(head), add, &(add)->field, length), (head) = lint_some(&(head), NULL, 0))
#define HASH_ADD_STR(head, field, add) HASH_ADD(hh, head, field[0], strlen((add)->field), add)
#define HASH_FIND(hh, head, key, length, out) ((out) = lint_some(head, key, length))
#define HASH_FIND_STR(head, key, out) HASH_FIND(hh, head, key, strlen(key), out)
#define HASH_DELETE(hh, head, element) (lint_gives_back(&(head), element), (head) = lint_some(&(head), NULL, 0))
#define HASH_DEL(head, element) HASH_DELETE(hh, head, element)
#define HASH_SORT(head, compare) ((void)(compare), (head) = lint_some(&(head), NULL, 0))
#define HASH_CNT(hh, head) lint_count(head)
#define HASH_COUNT(head) HASH_CNT(hh, head)
#define HASH_ITER(hh, head, element, following)                                                           \
    for ((element) = lint_some(head, NULL, 0), (following) = lint_some(head, NULL, 0); (element) != NULL; \
         (element) = (following), (following) = lint_some(head, NULL, 0))

#endif
