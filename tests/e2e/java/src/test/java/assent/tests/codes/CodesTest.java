package assent.tests.codes;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Assent;
import assent.AssentException;
import assent.AssentException.Code;
import assent.Options;
import assent.Outcome;
import assent.Stats;
import assent.internal.backend.Backend;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import assent.internal.backend.JoinFailure;
import assent.internal.backend.Txn;
import assent.internal.core.Client;
import assent.internal.integrations.tracing.OpenTelemetryTracing;
import assent.internal.libtx.LibtxBackend;
import assent.internal.rules.Runs;
import assent.servlet.AssentFilter;
import assent.spring.AssentMetrics;
import assent.spring.AssentTransactionManager;
import assent.tests.Spans;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.opentelemetry.api.common.AttributeKey;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import java.io.IOException;
import java.lang.ref.Reference;
import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.beans.BeanUtils;
import org.springframework.mock.web.MockFilterChain;
import org.springframework.mock.web.MockHttpServletRequest;
import org.springframework.mock.web.MockHttpServletResponse;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** What the binding, Jakarta Transactions and Spring make of each of libtx's codes and outcomes. */
class CodesTest {
    private final Spans spans = new Spans();

    record Row(String name, int number, String listedOutcome, Code code) {
        /** A code that libtx's commit does not return must count as unknown. */
        String outcome() {
            return listedOutcome.equals("-") ? "in_doubt" : listedOutcome;
        }

        boolean isRolledBack() {
            return outcome().equals("rolled_back");
        }

        boolean mayBeCommitted() {
            return List.of("in_doubt", "heuristic", "hazard").contains(listedOutcome);
        }
    }

    static Stream<Row> errors() throws IOException {
        return Files.readAllLines(Path.of("tests/e2e/rules/codes.tsv")).stream()
                .filter(line -> line.startsWith("TX_E"))
                .map(line -> line.split("\t"))
                .map(cells -> new Row(cells[0], Integer.parseInt(cells[1]), cells[2], Code.valueOf(cells[7])));
    }

    static Stream<Row> failedCommits() throws IOException {
        return errors().filter(row -> !row.outcome().equals("committed"));
    }

    static Stream<Row> damages() throws IOException {
        return errors().filter(row -> List.of("heuristic", "hazard").contains(row.outcome()));
    }

    private interface Wrapper {
        Object call(String method, RealCall real) throws Exception;
    }

    private interface RealCall {
        Object run() throws Exception;
    }

    private static <T> T wrap(Class<T> type, T real, Wrapper wrapper) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type},
                (proxy, method, values) -> wrapper.call(method.getName(), () -> method.invoke(real, values))));
    }

    /** Opens a real client, whose joins, commits and rollbacks all fail with the row's code. */
    private Client openFailing(Row row) {
        Wrapper failEnd = (method, real) -> {
            Object result = real.run();
            if (method.equals("commit") || method.equals("rollback")) {
                throw Errors.of(row.code(), "text");
            }
            return result;
        };
        OpenTelemetryTracing tracing = new OpenTelemetryTracing("1");
        tracing.use(spans.newSdk());
        Backend backend = LibtxBackend.open(Options.builder().build());
        return new Client(wrap(Backend.class, backend, (method, real) -> switch (method) {
            case "begin" -> wrap(Txn.class, (Txn) real.run(), failEnd);
            case "join" -> throw new JoinFailure(Errors.of(row.code(), "text"), "no");
            default -> real.run();
        }), tracing);
    }

    /** Converts a number as the native code does, with a class that is not public. */
    private static AssentException convert(int number, Throwable cause) throws ReflectiveOperationException {
        Class<?> failure = Class.forName("assent.internal.libtx.Failure");
        Constructor<?> constructor = failure.getDeclaredConstructors()[0];
        Method toException = failure.getDeclaredMethod("toException", String.class, Throwable.class);
        constructor.setAccessible(true);
        toException.setAccessible(true);
        byte[] none = {};
        Object thrown = constructor.newInstance(number, none, none, none, 0, false);
        return (AssentException) toException.invoke(thrown, "ID", cause);
    }

    @ParameterizedTest
    @MethodSource("errors")
    void theException(Row row) throws ReflectiveOperationException {
        IOException cause = new IOException();
        AssentException error = convert(row.number(), cause);
        assertThat(error.code()).isEqualTo(row.code());
        assertThat(error.mayBeCommitted()).isEqualTo(row.mayBeCommitted());
        assertThat(error.getCause()).isSameAs(row.mayBeCommitted() ? null : cause);
        assertThat(error.getSuppressed()).hasSize(row.mayBeCommitted() ? 1 : 0);
        assertThat(error.getMessage().contains("Assent.outcome()")).isEqualTo(row.code() == Code.IN_DOUBT);
    }

    @Test
    void eachCodeHasARowWithItsNumber() throws IOException {
        assertThat(errors().filter(row -> row.code().number() == row.number()).map(Row::code))
                .containsExactlyInAnyOrder(Code.values());
    }

    @Test
    void theOutcomesAreThoseOfLibtx() throws IOException {
        assertThat(Pattern.compile("(?m)^    TX_OUTCOME_(\\w+),").matcher(Files.readString(Path.of("libtx/libtx.h")))
                .results().map(match -> Outcome.valueOf(match.group(1)))).containsExactly(Outcome.values());
    }

    @ParameterizedTest
    @MethodSource("failedCommits")
    void aCommitOfJakartaTransactions(Row row) throws Exception {
        try (Client client = openFailing(row)) {
            client.transactionManager().begin();
            Transaction transaction = client.transaction();
            assertThatThrownBy(transaction::commit).isExactlyInstanceOf(switch (row.outcome()) {
                case "rolled_back" -> RollbackException.class;
                case "in_doubt" -> SystemException.class;
                default -> HeuristicMixedException.class;
            }).cause().isInstanceOfSatisfying(AssentException.class, error -> assertThat(error.code())
                    .isEqualTo(row.outcome().equals("in_doubt") ? Code.IN_DOUBT : row.code()));
            assertThat(transaction.getStatus())
                    .isEqualTo(row.isRolledBack() ? Status.STATUS_ROLLEDBACK : Status.STATUS_UNKNOWN);
            assertThat(spans.ofAssent().get(0).getAttributes().get(AttributeKey.stringKey("assent.outcome")))
                    .isEqualTo(row.outcome());
        }
    }

    @ParameterizedTest
    @MethodSource("errors")
    void aRollbackOfJakartaTransactions(Row row) throws Exception {
        try (Client client = openFailing(row)) {
            client.transactionManager().begin();
            Throwable thrown = catchThrowable(client.transactionManager()::rollback);
            assertThat(thrown == null ? null : ((SystemException) thrown).errorCode)
                    .isEqualTo(row.mayBeCommitted() ? row.number() : null);
        }
    }

    @ParameterizedTest
    @MethodSource("failedCommits")
    void aRetryRepeatsOnlyWhatIsRolledBack(Row row) {
        AtomicInteger runs = new AtomicInteger();
        try (Client client = openFailing(row)) {
            assertThatThrownBy(() -> client.retry(2, () -> {
                runs.incrementAndGet();
                client.transactionManager().begin();
                assertThatThrownBy(client.transactionManager()::commit).hasCauseInstanceOf(AssentException.class);
                AssentException busy = new AssentException(Code.BUSY, "later", new Blame("", "", 0, true), "", null);
                Runs.current().noteError(busy);
                throw busy;
            })).isInstanceOf(AssentException.class);
        }
        assertThat(runs).hasValue(row.isRolledBack() ? 2 : 1);
    }

    private void assertEndInSpring(Row row, boolean commits) {
        List<Integer> statuses = new ArrayList<>();
        TransactionSynchronization hook = new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                statuses.add(status);
            }
        };
        try (Client client = openFailing(row)) {
            TransactionTemplate template = new TransactionTemplate(new AssentTransactionManager(client));
            Throwable thrown = catchThrowable(() -> template.executeWithoutResult(status -> {
                TransactionSynchronizationManager.registerSynchronization(hook);
                if (!commits) {
                    throw new ArithmeticException();
                }
            }));
            assertThat(thrown).isExactlyInstanceOf(switch (row.outcome()) {
                case "rolled_back" -> UnexpectedRollbackException.class;
                case "in_doubt" -> TransactionSystemException.class;
                default -> HeuristicCompletionException.class;
            });
            if (thrown instanceof HeuristicCompletionException heuristic) {
                assertThat(heuristic.getOutcomeState()).isEqualTo(row.code() == Code.HEURISTIC
                        ? HeuristicCompletionException.STATE_MIXED : HeuristicCompletionException.STATE_UNKNOWN);
            }
        }
        assertThat(statuses).containsExactly(row.isRolledBack()
                ? TransactionSynchronization.STATUS_ROLLED_BACK : TransactionSynchronization.STATUS_UNKNOWN);
    }

    @ParameterizedTest
    @MethodSource("failedCommits")
    void aCommitOfSpring(Row row) {
        assertEndInSpring(row, true);
    }

    @ParameterizedTest
    @MethodSource("damages")
    void aRollbackOfSpring(Row row) {
        assertEndInSpring(row, false);
    }

    @ParameterizedTest
    @MethodSource("failedCommits")
    void theCountersOfTheTestingClient(Row row) throws ReflectiveOperationException {
        Object counters = BeanUtils.instantiateClass(Class.forName("assent.testing.Counters"));
        ReflectionTestUtils.invokeMethod(counters, "noteCommit", Errors.of(row.code(), "text"), 1L);
        Stats stats = ReflectionTestUtils.invokeMethod(counters, "read");
        String expected = row.mayBeCommitted() ? row.outcome() : "rolled_back";
        Map.of("committed", stats.committed() + stats.unfinished(), "rolled_back", stats.aborted(),
                "in_doubt", stats.inDoubt(), "heuristic", stats.heuristic(), "hazard", stats.hazard())
                .forEach((outcome, n) -> assertThat(n).as(outcome).isEqualTo(outcome.equals(expected) ? 1 : 0));
    }

    @Test
    void eachCounterHasItsMetric() {
        record Numbers(long begun, long rolledBack, long committed, long unfinished, long aborted, long inDoubt,
                long heuristic, long hazard, Duration commitTime) implements Stats {}

        Stats stats = new Numbers(1, 2, 4, 8, 16, 32, 64, 128, Duration.ofSeconds(3));
        Assent client = wrap(Assent.class, null, (method, real) -> stats);
        MeterRegistry registry = new SimpleMeterRegistry();
        new AssentMetrics(client).bindTo(registry);
        assertThat(registry.get("assent.client.transactions").functionCounter().count()).isEqualTo(1);
        assertThat(registry.get("assent.client.rollbacks").functionCounter().count()).isEqualTo(2);
        assertThat(registry.get("assent.client.commits").functionCounters())
                .map(counter -> counter.getId().getTag("outcome") + "=" + (long) counter.count())
                .containsExactlyInAnyOrder(
                        "committed=4", "unfinished=8", "aborted=16", "in_doubt=32", "heuristic=64", "hazard=128");
        assertThat(registry.get("assent.client.commit").functionTimer().count()).isEqualTo(252);
        assertThat(registry.get("assent.client.commit").functionTimer().totalTime(TimeUnit.SECONDS)).isEqualTo(3);
        Reference.reachabilityFence(client); // The meters hold it weakly.
    }

    @ParameterizedTest
    @MethodSource("errors")
    void theStatusOfAFailedJoin(Row row) throws Exception {
        MockHttpServletRequest request = new MockHttpServletRequest("POST", "/");
        MockHttpServletResponse response = new MockHttpServletResponse();
        request.addHeader("Assent-Context", "context");
        try (Client client = openFailing(row)) {
            new AssentFilter(client).doFilter(request, response, new MockFilterChain());
        }
        assertThat(response.getStatus()).isEqualTo(row.code() == Code.DENIED ? 403 : 409);
    }
}
