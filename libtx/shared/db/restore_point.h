/* restore_point: the steps by which a database takes part in a restore point or a snapshot. The leader sends
 * each as a QUESTION_POINT. Its target names one attempt, and
 * the answer repeats it. Every step is safe to repeat. */
#ifndef ASSENT_DB_RESTORE_POINT_H
#define ASSENT_DB_RESTORE_POINT_H

enum point_step {
    POINT_CHECK,   /* checks that POINT_CREATE would work, without changing any data */
    POINT_CREATE,  /* marks the database's log, and returns the position */
    POINT_RESERVE, /* takes a connection for POINT_EXPORT, which must not wait for one while commits are paused
                    */
    POINT_EXPORT,  /* exports a snapshot, and returns its name and the database's address */
    POINT_KEEP,    /* keeps the snapshot open for another POINT_LEASE_MS; fails if it is gone */
    POINT_VERIFY,  /* like POINT_KEEP, and returns as "changed" the tables that the snapshot no longer shows */
    POINT_CLOSE,
    POINT_STEP_COUNT,
};

enum {
    POINT_NAME_LIMIT = 50,  /* bytes of a restore point's name; PostgreSQL allows 63 for the whole target */
    POINT_LEASE_MS = 60000, /* an agent closes a snapshot this long after the last step */
};

static inline const char *point_step_name(enum point_step step)
{
    static const char *const names[POINT_STEP_COUNT] = {"check", "mark",   "reserve", "export",
                                                        "keep",  "verify", "close"};

    return names[step];
}

#endif
