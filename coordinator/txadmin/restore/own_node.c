/* own_node: starts and stops this machine's node, and moves its data. */
#include "coordinator/txadmin/restore/own_node.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "coordinator/group/restore.h"
#include "coordinator/txadmin/group/members.h"
#include "coordinator/txadmin/group/place.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/wal/meta.h"
#include "libtx/shared/util/clock.h"
#include "libtx/shared/util/durable.h"

#define LEDGER_COPY ".setup-ledger"

enum { ELECTION_MS = 5000, WAKE_POLL_MS = 200 };

static bool has_entry(const char *directory, const char *name)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", directory, name);
    return access(path, F_OK) == 0;
}

bool own_node_has_data(const struct setup *s)
{
    char data[SETUP_TEXT_SIZE];
    struct tx_error ignored;

    if (place_find_data(s, data, &ignored) == TX_OK && has_entry(data, RESTORE_MARKER_NAME))
        return false;
    return place_has_data(s);
}

/* Waking */

static bool await_status(const struct arguments *a, const char *address, unsigned timeout_ms, bool needs_leader)
{
    for (uint64_t deadline_ms = clock_now_ms() + timeout_ms; clock_now_ms() < deadline_ms;) {
        cJSON *status = members_is_open(address) ? members_ask_status(a, address) : NULL;
        bool is_there = needs_leader ? members_knows_leader(status) : status != NULL;

        cJSON_Delete(status);
        if (is_there)
            return true;
        progress_show_text("Waiting for txcoordd");
        poll(NULL, 0, WAKE_POLL_MS);
    }
    return false;
}

int own_node_wake(const struct setup *s, const struct arguments *a, const char *address, struct tx_error *e)
{
    struct setup hasty = *s;
    char data[SETUP_TEXT_SIZE];

    hasty.skips_readiness = true;
    if (place_find_data(s, data, e) != TX_OK || setup_start_daemon(&hasty, "txcoordd", false, e) != TX_OK)
        return e->code;
    if (!await_status(a, address, s->start_timeout_ms, false))
        return err_set(e, TX_EREFUSED,
                       "txcoordd has data, but does not answer. Find the cause in its log. If the data is "
                       "damaged or an old copy, "
                       "stop txcoordd, add this machine to --lost, and move this away: %s",
                       data);
    await_status(a, address, ELECTION_MS, true);
    progress_end();
    return TX_OK;
}

/* Retiring */

int own_node_halt(const struct setup *s, struct tx_error *e)
{
    const char *const disable[] = {"systemctl", "--quiet", "disable", "txcoordd", NULL};

    if (setup_stop_daemon(s, "txcoordd", e) != TX_OK)
        return e->code;
    return s->is_system ? setup_run_program(s, disable, NULL, e) : TX_OK;
}

/* Uses mv(1), which also moves between file systems. */
static int move_entry(const struct setup *s, const char *data, const char *name, const char *aside,
                      struct tx_error *e)
{
    char path[PATH_MAX];
    const char *const move[] = {"mv", "--backup=numbered", "--target-directory", aside, "--", path, NULL};

    snprintf(path, sizeof path, "%s/%s", data, name);
    if (durable_make_directory(aside, 0700) != 0)
        return err_set(e, TX_EIO, "cannot create %s: %s", aside, strerror(errno));
    if (setup_run_program(s, move, NULL, e) != TX_OK)
        return err_wrap(e, e->code, "cannot move %s", path);
    return TX_OK;
}

static int is_movable(const struct dirent *entry)
{
    const char *name = entry->d_name;

    return strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0;
}

/* Moves the content, because the directory may be a mount point. The metadata goes first, so that half a
 * directory counts as no data. */
static int move_content(const struct setup *s, const char *data, const char *aside, struct tx_error *e)
{
    const char *const sync[] = {"sync", "--file-system", "--", aside, data, NULL};
    struct dirent **entries;
    int n, rc = TX_OK;

    if (has_entry(data, WAL_META_NAME)) {
        fprintf(s->progress, "Moving the old data to %s. Never start a node from it\n", aside);
        if (move_entry(s, data, WAL_META_NAME, aside, e) != TX_OK)
            return e->code;
    }
    n = scandir(data, &entries, is_movable, alphasort);
    if (n < 0)
        return errno == ENOENT ? TX_OK : err_set(e, TX_EIO, "cannot read %s: %s", data, strerror(errno));
    for (int i = 0; i < n; i++) {
        if (rc == TX_OK)
            rc = move_entry(s, data, entries[i]->d_name, aside, e);
        free(entries[i]);
    }
    free((void *)entries);
    return rc == TX_OK && access(aside, F_OK) == 0 ? setup_run_program(s, sync, NULL, e) : rc;
}

int own_node_retire(const struct setup *s, const char *name, struct tx_error *e)
{
    char data[SETUP_TEXT_SIZE], aside[PATH_MAX];

    if (place_find_data(s, data, e) != TX_OK || setup_stop_daemon(s, "txcoordd", e) != TX_OK)
        return e->code;
    snprintf(aside, sizeof aside, "%s.before-restore-%s", data, name);
    if (move_content(s, data, aside, e) != TX_OK)
        return e->code;
    if (place_has_data(s))
        return err_set(e, TX_EREFUSED,
                       "the node's data is not in %s, or the node was started by hand. Stop txcoordd, and move "
                       "its data away yourself",
                       data);
    return TX_OK;
}

/* Restoring */

int own_node_tidy(const struct setup *s, struct tx_error *e)
{
    char backup[SETUP_TEXT_SIZE] = "", path[PATH_MAX];

    if (setup_read_setting(s, "txcoordd.conf", "restore", backup, e) != TX_OK)
        return e->code;
    if (*backup != '\0' && setup_write_setting(s, "txcoordd.conf", "restore", NULL, e) != TX_OK)
        return e->code;
    unlink(setup_path(s, LEDGER_COPY, path));
    return TX_OK;
}

int own_node_restore(const struct setup *s, const struct backup *ledger, struct tx_error *e)
{
    struct tx_error ignored;
    char path[PATH_MAX];

    if (setup_write_bytes(s, LEDGER_COPY, ledger->file.data, ledger->file.len, 0600, s->coordinator, e) ==
            TX_OK &&
        setup_write_setting(s, "txcoordd.conf", "restore", setup_path(s, LEDGER_COPY, path), e) == TX_OK &&
        setup_start_coordinator(s, true, e) == TX_OK)
        return own_node_tidy(s, e);
    setup_stop_daemon(s, "txcoordd", &ignored); /* systemd would keep trying */
    own_node_tidy(s, &ignored);
    return e->code;
}
