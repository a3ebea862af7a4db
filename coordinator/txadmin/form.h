/* form: makes nodes voting members of one group, for node form and setup --join. */
#ifndef ASSENT_TXADMIN_FORM_H
#define ASSENT_TXADMIN_FORM_H

#include "coordinator/txadmin/txadmin.h"

/* Adds the nodes in these lists of addresses, in their order. Prints its progress and any error. After
 * EXIT_DONE the caller frees *result, which is the JSON answer of node form. */
enum exit_status form_group(const struct arguments *a, const char *const *lists, int n_lists, cJSON **result);

#endif
