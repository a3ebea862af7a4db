package assent.tests;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.discovery.ClassNameFilter;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TagFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs the tests that the arguments name, or all, and prints a line for each. The property {@code tags} selects tests
 * by a tag expression.
 */
public final class Main implements TestExecutionListener {
    private static final String PACKAGE = "assent.tests.";

    private final Set<String> unusedNames;
    private long startedNanos;
    private boolean hasPassed;
    private boolean hasFailed;

    private Main(String[] names) {
        unusedNames = new TreeSet<>(List.of(names));
    }

    public static void main(String[] names) throws Exception {
        Main report = new Main(names);
        Stage.awaitResources();
        LauncherFactory.create().execute(request(names), report);
        if (!report.hasFailed && (!report.hasPassed || !report.unusedNames.isEmpty())) {
            report.hasFailed = true;
            System.out.printf("FAIL No test has run for %s.%n",
                    names.length == 0 ? "these tags" : String.join(", ", report.unusedNames));
        }
        System.exit(report.hasFailed ? 1 : 0);
    }

    private static LauncherDiscoveryRequest request(String[] names) throws Exception {
        Path classes = Path.of(Main.class.getProtectionDomain().getCodeSource().getLocation().toURI());
        PostDiscoveryFilter byName = test -> FilterResult.includedIf(
                names.length == 0 || Arrays.stream(names).anyMatch(name -> isNamed(test.getSource(), name)));
        return LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClasspathRoots(Set.of(classes)))
                .filters(ClassNameFilter.includeClassNamePatterns("assent\\.tests\\..*"), byName,
                        TagFilter.includeTags(System.getProperty("tags", "any() | none()")))
                .configurationParameter("junit.jupiter.execution.timeout.default", "5m")
                .configurationParameter("junit.jupiter.execution.timeout.threaddump.enabled", "true")
                // JUnit would otherwise ignore a test method that is private or returns a value.
                .configurationParameter("junit.platform.discovery.issue.severity.critical", "WARNING")
                .build();
    }

    private static boolean isNamed(Optional<TestSource> source, String name) {
        return source.orElse(null) instanceof MethodSource method
                && ("." + nameOf(method) + ".").contains("." + name + ".");
    }

    private static String nameOf(MethodSource method) {
        return method.getClassName().substring(PACKAGE.length()).replace('$', '.') + "." + method.getMethodName();
    }

    private static String nameOf(TestIdentifier test) {
        String shown = test.getDisplayName().replaceAll("\\s+", " ");
        if (test.getSource().orElse(null) instanceof MethodSource method) {
            return nameOf(method) + (shown.startsWith(method.getMethodName() + "(") ? "" : " " + shown);
        }
        return shown;
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        unusedNames.removeIf(name -> isNamed(test.getSource(), name));
        startedNanos = System.nanoTime();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        hasFailed = true;
        System.out.printf("SKIP %s: %s%n", nameOf(test), reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
            hasFailed = true;
            System.out.printf("FAIL %s%n", nameOf(test));
            result.getThrowable().ifPresent(failure -> failure.printStackTrace(System.out));
        } else if (test.isTest()) {
            hasPassed = true;
            System.out.printf("PASS %s (%d ms)%n", nameOf(test), (System.nanoTime() - startedNanos) / 1_000_000);
        }
    }
}
