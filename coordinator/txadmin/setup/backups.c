/* backups: turns assent-backup.timer on, once for each new machine. */
#include <poll.h>
#include <unistd.h>

#include "coordinator/group/backup_watch.h"
#include "coordinator/txadmin/output.h"
#include "coordinator/txadmin/setup/setup.h"

#define TIMER "assent-backup.timer"
/* Exists until a run has turned the timer on, so that an interrupted setup does not forget it. */
#define PLAN_FILE ".setup-backups"

int setup_plan_backups(const struct setup *s, struct tx_error *e)
{
    return s->is_system ? setup_write_file(s, PLAN_FILE, "", 0644, SETUP_SAME_OWNER, e) : TX_OK;
}

bool setup_has_backups(const struct setup *s)
{
    const char *const show[] = {"systemctl", "show", "--property=UnitFileState", "--value", TIMER, NULL};
    char state[32];
    bool is_enabled;
    FILE *f;

    if (!s->is_system)
        return false;
    if (setup_has_file(s, PLAN_FILE))
        return true;
    f = setup_capture_program(show, NULL);
    if (f == NULL)
        return false;
    is_enabled = fgets(state, sizeof state, f) != NULL && strcmp(state, "enabled\n") == 0;
    fclose(f);
    return is_enabled;
}

void setup_start_backups(const struct setup *s)
{
    const char *const enable[] = {"systemctl", "--quiet", "enable", "--now", TIMER, NULL};
    char path[PATH_MAX];
    struct tx_error e;

    if (!s->is_system || !setup_has_file(s, PLAN_FILE))
        return;
    fprintf(s->progress, "Starting " TIMER ", and taking the first backup\n");
    if (setup_run_program(s, enable, NULL, &e) != TX_OK)
        complain(
            "daily backups are off. Correct the cause above, then run: sudo systemctl enable --now " TIMER);
    else if (setup_run_systemctl(s, "start", "assent-backup.service", &e) != TX_OK)
        complain("the first backup has failed. Find the cause with \"sudo journalctl -u assent-backup\", then "
                 "run: sudo systemctl start assent-backup");
    else /* let the node notice the file, or doctor would report that there is none */
        poll(NULL, 0, 2 * BACKUP_WATCH_MS);
    unlink(setup_path(s, PLAN_FILE, path));
}
