/* recovery_rules: what the leader does with a prepared branch that a scan reports. Pure. */
#ifndef ASSENT_LEADER_RECOVERY_RECOVERY_RULES_H
#define ASSENT_LEADER_RECOVERY_RECOVERY_RULES_H

#include "coordinator/ledger/ledger.h"

/* What this leader is already doing for the branch's transaction. */
enum recovery_work {
    WORK_IS_NONE,
    WORK_IS_ELSEWHERE, /* it handles the transaction, but awaits nothing from this branch */
    WORK_IS_VOTE,      /* the transaction is staged, and lists this branch */
    WORK_IS_FINISH,    /* it carries out the decision in this branch */
    RECOVERY_WORK_COUNT,
};

struct recovery_facts {
    enum ledger_status status; /* from ledger_branch_status() */
    enum recovery_work work;
    bool is_given_up;      /* see ledger_was_given_up() */
    bool is_forgotten;     /* the ledger may have dropped a COMMIT of the transaction */
    bool is_in_broker;     /* no check can show that its server has all commits */
    bool is_omitted;       /* see decision_omits_branch() */
    bool is_client_silent; /* see silence_judge() */
    /* This group was restored, and the group that it was copied from may own the branch. */
    bool original_may_run;
    bool log_may_be_old; /* the transaction has no record, and a witness count is awaited */
};

enum recovery_action {
    RECOVERY_WAIT, /* leave the branch prepared; the next scan reports it again */
    RECOVERY_ASK_OPERATOR,
    RECOVERY_AWAIT_WITNESSES, /* apply the rules again once the databases have shown that the log is not old */
    RECOVERY_ABORT_IF_LATER,  /* propose ABORT if the transaction began after the restore */
    RECOVERY_ABORT_IF_OLD,    /* propose ABORT after the transaction's timeout */
    RECOVERY_ABORT_SILENT,    /* propose ABORT now, as a temporary failure */
    RECOVERY_COUNT_VOTE,
    RECOVERY_RESEND,
    RECOVERY_CHECK_SERVER, /* apply the rules again once the server is shown to have all commits */
    RECOVERY_COMMIT,
    RECOVERY_ROLL_BACK,
};

struct recovery_step {
    enum recovery_action action;
    const char *reason; /* NULL: no rule covers these facts, so the branch waits */
};

struct recovery_step recovery_rules_apply(const struct recovery_facts *facts);

#endif
