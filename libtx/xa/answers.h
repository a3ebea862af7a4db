/* answers: a broker's answers to the leader's questions (question.h). Pure. */
#ifndef ASSENT_LIBTX_XA_ANSWERS_H
#define ASSENT_LIBTX_XA_ANSWERS_H

#include "libtx/xa/scan.h"

enum { XA_ANSWER_SIZE = 640 };

/* Returns whether the answer must wait until every listed branch is reported. */
bool xa_question_is_scan(const char *question);
/* Writes the JSON that answers the question from the last scan. A NULL question stands for a scan. It says
 * which branches are prepared only if the scan `is_current`: it was requested after the question had come. */
void xa_answer(const struct xa_scan *s, bool is_current, const char *resource, const char *question,
               char out[XA_ANSWER_SIZE]);

#endif
