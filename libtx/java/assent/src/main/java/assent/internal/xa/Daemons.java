package assent.internal.xa;

/** The threads for calls that a silent broker may block. */
public final class Daemons {
    private Daemons() {}

    /** Returns a thread that is not started yet. */
    public static Thread create(String name, Runnable task) {
        Thread thread = new Thread(null, task, name, 0, false);
        thread.setDaemon(true);
        return thread;
    }
}
