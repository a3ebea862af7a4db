/* A simplified utlist for the analyzers: see uthash.h. */
#ifndef LINT_MODEL_UTLIST_H
#define LINT_MODEL_UTLIST_H

void lint_list_keeps(void *head, void *element);
void lint_list_keeps_first(void *head, void *element);
void lint_list_gives_back(void *head, void *element);
void *lint_list_some(const void *head);

#define DL_APPEND2(head, add, prev, next) (lint_list_keeps(&(head), add), (head) = lint_list_some(&(head)))
#define DL_APPEND(head, add) DL_APPEND2(head, add, prev, next)
#define DL_PREPEND(head, add) (lint_list_keeps_first(&(head), add), (head) = (add))
#define DL_APPEND_ELEM(head, before, add) ((void)(before), DL_APPEND(head, add))
#define DL_PREPEND_ELEM(head, behind, add) ((void)(behind), DL_APPEND(head, add))
#define DL_DELETE2(head, element, prev, next) \
    (lint_list_gives_back(&(head), element), (head) = lint_list_some(&(head)))
#define DL_DELETE(head, element) DL_DELETE2(head, element, prev, next)
#define DL_CONCAT2(head, more, prev, next) DL_APPEND2(head, more, prev, next)
#define DL_FOREACH2(head, element, next) \
    for ((element) = lint_list_some(head); (element) != NULL; (element) = lint_list_some(element))
#define DL_FOREACH(head, element) DL_FOREACH2(head, element, next)
#define DL_FOREACH_SAFE2(head, element, following, next)                                          \
    for ((element) = lint_list_some(head), (following) = lint_list_some(head); (element) != NULL; \
         (element) = (following), (following) = lint_list_some(head))
#define DL_FOREACH_SAFE(head, element, following) DL_FOREACH_SAFE2(head, element, following, next)
#define DL_SORT(head, compare) ((void)(compare), (head) = lint_list_some(&(head)))
#define LL_PREPEND2(head, add, next) DL_PREPEND(head, add)
#define LL_DELETE2(head, element, next) DL_DELETE2(head, element, prev, next)
#define DL_COUNT(head, element, counter)      \
    do {                                      \
        (counter) = 0;                        \
        DL_FOREACH(head, element)(counter)++; \
    } while (0)

#endif
