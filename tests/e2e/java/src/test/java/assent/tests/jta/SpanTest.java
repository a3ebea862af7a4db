package assent.tests.jta;

import static io.opentelemetry.api.common.AttributeKey.longKey;
import static io.opentelemetry.api.common.AttributeKey.stringArrayKey;
import static io.opentelemetry.api.common.AttributeKey.stringKey;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.tuple;

import assent.Assent;
import assent.AssentTransaction;
import assent.Call;
import assent.Options;
import assent.testing.TestingAssent;
import assent.tests.Driver;
import assent.tests.Spans;
import assent.tests.Stage;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.context.Scope;
import io.opentelemetry.sdk.trace.SpanProcessor;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.data.StatusData;
import jakarta.transaction.Status;
import jakarta.transaction.SystemException;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The commit's span, with OpenTelemetry's SDK as the global instance. */
class SpanTest {
    private final Spans spans = new Spans();

    @BeforeEach
    void register() {
        unregister();
        GlobalOpenTelemetry.set(spans.newSdk());
    }

    @AfterEach
    void unregister() {
        GlobalOpenTelemetry.resetForTest();
    }

    private static String read(SpanData span, String attribute) {
        return span.getAttributes().get(stringKey(attribute));
    }

    private SpanData assertOneSpan(String outcome) {
        assertThat(spans.ofAssent()).hasSize(1);
        SpanData span = spans.ofAssent().get(0);
        boolean isCommitted = outcome.equals("committed");
        assertThat(span.getName()).isEqualTo("assent.commit");
        assertThat(read(span, "assent.outcome")).isEqualTo(outcome);
        assertThat(read(span, "error.type")).isEqualTo(isCommitted ? null : outcome);
        assertThat(span.getStatus()).isEqualTo(isCommitted ? StatusData.unset() : StatusData.error());
        assertThat(span.getAttributes().get(stringArrayKey("assent.resources"))).isNotNull();
        assertThat(span.getEvents()).isEmpty();
        return span;
    }

    @ParameterizedTest
    @EnumSource(Driver.class)
    void describesTheCommitBelowTheCurrentSpan(Driver driver) throws Exception {
        Span parent = GlobalOpenTelemetry.getTracer("shop").spanBuilder("request").startSpan();
        Scope scope = parent.makeCurrent();
        try (scope; Transfers t = new Transfers(driver)) {
            t.manager.begin();
            AssentTransaction transaction = t.assent.transaction();
            t.move(1);
            t.manager.commit();

            t.assertMoved(1, 1);
            SpanData span = assertOneSpan("committed");
            assertThat(span.getKind()).isEqualTo(SpanKind.INTERNAL);
            assertThat(span.getParentSpanContext()).isEqualTo(parent.getSpanContext());
            assertThat(span.getInstrumentationScopeInfo().getVersion())
                    .isEqualTo(Assent.class.getPackage().getImplementationVersion());
            assertThat(read(span, "assent.transaction.id")).isEqualTo(transaction.id());
            assertThat(span.getAttributes().get(stringArrayKey("assent.resources")))
                    .containsExactly(t.bank.resource(), "bank_b");
            for (String phase : List.of("prepare", "decide", "finish")) {
                assertThat(span.getAttributes().get(longKey("assent." + phase + "_us"))).isPositive();
            }
        }
    }

    @Test
    void aCommitInOneDatabaseStaysUnloggedAndHasNoId() throws Exception {
        try (Transfers t = new Transfers()) {
            t.transact(() -> Transfers.run(t.from, "UPDATE accounts SET balance = 0 WHERE id = 1"));
        }
        assertThat(read(assertOneSpan("committed"), "assent.transaction.id")).isNull();
    }

    @Test
    void aServiceVotes() throws Exception {
        try (Transfers caller = new Transfers(); Transfers service = new Transfers()) {
            caller.transact(() -> {
                Call call = caller.assent.transaction().call("stock");
                call.accept(service.assent.join(call.context(), Set.of(), () -> {
                    service.move(1);
                    return null;
                }).text().orElseThrow());
            });
        }
        assertThat(spans.ofAssent()).extracting(SpanData::getName, span -> read(span, "assent.outcome"))
                .containsExactly(tuple("assent.vote", "prepared"), tuple("assent.commit", "committed"));
    }

    @Test
    void aCommitAfterASwallowedErrorIsRolledBack() throws Exception {
        try (Transfers t = new Transfers(Driver.MARIADB)) {
            t.manager.begin();
            assertThatThrownBy(() -> Transfers.run(t.from, "UPDATE missing SET n = 1"))
                    .isInstanceOf(SQLException.class);
            t.assertCannotCommit();
        }
        assertOneSpan("rolled_back");
    }

    @Test
    void aCommitAfterTheTimeoutIsRolledBack() throws Exception {
        try (Transfers t = new Transfers(Driver.PGJDBC, Options.builder().transactionTimeout(Duration.ofMillis(50)))) {
            t.manager.begin();
            Stage.eventually("the timeout has rolled back", () -> t.assent.stats().rolledBack() > 0);
            assertThat(t.manager.getStatus()).isEqualTo(Status.STATUS_MARKED_ROLLBACK);
            t.assertCannotCommit();
        }
        assertOneSpan("rolled_back");
    }

    @Test
    void anUnknownOutcomeHasItsId() throws Exception {
        try (Transfers t = new Transfers(Driver.PGJDBC, Options.builder().commitTimeout(Duration.ofSeconds(2)))) {
            t.manager.begin();
            t.move(1);
            Stage.Pause pause = Stage.pauseCoordinator();
            try (pause) {
                assertThatThrownBy(t.manager::commit).isInstanceOf(SystemException.class);
            }
        }
        assertThat(read(assertOneSpan("in_doubt"), "assent.transaction.id")).isNotEmpty();
        Stage.reset(); // waits for the branches' locks
    }

    @Test
    void aRollbackAndTheTestingClientHaveNoSpan() throws Exception {
        try (Assent real = Assent.open(); Assent testing = new TestingAssent()) {
            real.userTransaction().begin();
            real.userTransaction().rollback();
            testing.userTransaction().begin();
            testing.userTransaction().commit();
        }
        assertThat(spans.ofAssent()).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(strings = {"onStart", "onEnd"})
    void aProcessorThatThrowsDoesNotChangeTheResult(String hook) throws Exception {
        AtomicInteger failures = new AtomicInteger();
        Class<?>[] types = {SpanProcessor.class};
        Object broken = Proxy.newProxyInstance(getClass().getClassLoader(), types, (self, method, arguments) -> {
            if (method.getName().equals(hook)) {
                failures.incrementAndGet();
                throw new NoClassDefFoundError("the processor is broken");
            }
            return true;
        });
        unregister();
        GlobalOpenTelemetry.set(spans.newSdk((SpanProcessor) broken));
        try (Transfers t = new Transfers()) {
            t.transact(() -> t.move(1));
            t.assertMoved(1, 1);
        }
        assertThat(failures).hasPositiveValue();
    }
}
