/* summary: prints a step's findings, and says once what several resources say alike. */
#ifndef ASSENT_TXADMIN_EXEC_SUMMARY_H
#define ASSENT_TXADMIN_EXEC_SUMMARY_H

#include "coordinator/txadmin/exec/plan.h"

/* Prints a script's statements, or their totals, on standard output. */
void summary_print_statements(const struct plan_step *s);
/* Prints the warnings and notices on standard error. */
void summary_print_messages(const struct plan_step *s);

#endif
