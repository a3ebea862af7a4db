package assent.testing;

import java.util.stream.Stream;

/** Keeps the testing client out of production. */
final class TestRun {
    private static final String OVERRIDE = "assent.unsafeOutsideTests";

    private TestRun() {}

    /** Throws outside of tests, and warns otherwise. */
    static void check() {
        if (!hasTestFramework() && !Boolean.getBoolean(OVERRIDE)) {
            throw new IllegalStateException("TestingAssent does not commit atomically, and this program is no test: "
                    + "neither JUnit Jupiter nor TestNG is on its class path. Use Assent.open(), or remove Spring's "
                    + "property assent.testing. If the data may be lost, pass -D" + OVERRIDE + "=true");
        }
        System.getLogger("assent").log(System.Logger.Level.WARNING,
                "TestingAssent is in use. Its commits are not atomic, so never use it in production");
    }

    /** Looks for JUnit Jupiter or TestNG. JUnit 4 does not count, because some libraries bring it into production. */
    private static boolean hasTestFramework() {
        return Stream.of("org/junit/jupiter/api/Test.class", "org/testng/TestNG.class")
                .anyMatch(name -> TestRun.class.getClassLoader().getResource(name) != null);
    }
}
