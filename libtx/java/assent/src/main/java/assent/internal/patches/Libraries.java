package assent.internal.patches;

/** Says which optional libraries the program has. A class that uses one must not be loaded without it. */
public final class Libraries {
    public static final boolean HAS_PGJDBC = has("org.postgresql.core.BaseConnection");
    public static final boolean HAS_CONNECTOR_J = has("com.mysql.cj.jdbc.JdbcConnection");
    public static final boolean HAS_MARIADB = has("org.mariadb.jdbc.Connection");
    public static final boolean HAS_HIKARI = has("com.zaxxer.hikari.HikariDataSource");
    public static final boolean HAS_INDEPENDENTS =
            has("org.jobrunr.storage.StorageProvider") || has("net.javacrumbs.shedlock.core.LockProvider");
    public static final boolean HAS_SPRING_JDBC = has("org.springframework.jdbc.core.JdbcOperations");
    public static final boolean HAS_OPENTELEMETRY = has("io.opentelemetry.api.GlobalOpenTelemetry");
    public static final boolean HAS_OPENTELEMETRY_AGENT = has("io.opentelemetry.javaagent.OpenTelemetryAgent");

    private Libraries() {}

    private static boolean has(String name) {
        try {
            Class.forName(name, false, Libraries.class.getClassLoader());
            return true;
        } catch (ClassNotFoundException | LinkageError e) {
            return false;
        }
    }
}
