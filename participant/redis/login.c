/* login: tries a new login beside the open connection; see rm_ops.try_login(). */
#include <stdlib.h>
#include <string.h>

#include "libtx/shared/util/memory.h"
#include "participant/redis/link.h"
#include "participant/rm/report.h"

struct redis_login {
    struct redis_rm *rm;
    struct redis_link *link;
    rm_login_cb done;
    void *arg;
};

static void login_end(struct redis_login *l, const char *refusal)
{
    redis_link_close(l->link);
    if (refusal == NULL) {
        l->done(l->arg, RM_DONE, NULL, NULL);
    } else {
        rm_report_log_refusal(l->rm->name, refusal);
        l->done(l->arg, RM_FAILED, refusal, redis_connect_remedy(refusal));
    }
    free(l);
}

/* Without a password the request is a PING, which an ACL may forbid although the login has worked. */
static void login_replied(void *arg, redisReply *reply)
{
    bool is_refused = reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, "NOPERM", 6) != 0;

    login_end(arg, is_refused ? redis_explain_refusal(reply->str) : NULL);
    freeReplyObject(reply);
}

static void login_failed(void *arg, const char *cause)
{
    struct redis_login *l = arg;

    if (strcmp(cause, REDIS_SILENT_TEXT) != 0) {
        login_end(l, cause);
        return;
    }
    redis_link_close(l->link);
    l->done(l->arg, RM_UNKNOWN, NULL, NULL);
    free(l);
}

void redis_try_login(struct rm *rm, rm_login_cb done, void *arg)
{
    static const struct redis_link_owner owner = {RM_LOGIN_MS, login_replied, login_failed};
    struct redis_login *l = memory_require(1, sizeof *l, "a login");
    struct redis_words w = {0};
    struct tx_error e;
    struct buf command;

    *l = (struct redis_login){.rm = redis_rm_of(rm), .done = done, .arg = arg};
    if (redis_put_login(&w, &l->rm->settings, &e) != TX_OK) {
        login_end(l, e.msg);
        return;
    }
    if (w.n == 0)
        redis_put_text(&w, "PING");
    command = redis_pack(&w, NULL);
    l->link = redis_link_open(l->rm, &l->rm->address, &owner, l);
    redis_link_send(l->link, &command);
}
