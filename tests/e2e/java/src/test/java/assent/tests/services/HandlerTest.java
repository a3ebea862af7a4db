package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import assent.AssentException;
import assent.tests.Stage;
import assent.tests.remote.Redis;
import jakarta.servlet.http.HttpServletResponse;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.security.access.AccessDeniedException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.client.RestClientResponseException;
import org.springframework.web.server.ResponseStatusException;

/** Spring MVC, Spring's transactions and JPA in a joined request. */
class HandlerTest extends Scene {
    @Autowired
    private PlatformTransactionManager manager;

    @Autowired
    private Stock.Accounts accounts;

    @Autowired
    private ApplicationEventPublisher events;

    @Test
    void transactionalHandlerTakesPart() {
        orderAndFail(caller, () -> post("/reserve"));
        expectTransfers(0);
        assertThat(order(() -> post("/reserve")).getBody()).isEqualTo("{\"reserved\":1}");
        expectTransfers(1);
    }

    @Test
    void exceptionHandlerCannotHideARollback() {
        assertThat(post("/sold-out").getBody()).isEqualTo("sorry");
        assertThat(expectRefusal("/sold-out", 409, "marked").getResponseBodyAsString()).doesNotContain("sorry");
    }

    @Test
    void exceptionThatIsARedirectVotesYes() {
        for (RuntimeException redirect : List.of(new ResponseStatusException(HttpStatus.SEE_OTHER), new Moved())) {
            serve((request, response) -> {
                throw redirect;
            });
            assertThat(order(() -> post("/handler")).getStatusCode()).isEqualTo(HttpStatus.SEE_OTHER);
        }
        serve((request, response) -> {
            throw new Stock.SoldOut();
        });
        assertThatThrownBy(() -> order(() -> post("/handler"))).hasMessageContaining("has failed with");
        expectTransfers(2);
    }

    @ResponseStatus(HttpStatus.SEE_OTHER)
    private static final class Moved extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    @ParameterizedTest
    @CsvSource({"true, true", "true, false", "false, true", "false, false"})
    void lookupRefusesIfAnEntityHasChanged(boolean hasView, boolean throwsInside) {
        AtomicBoolean changes = new AtomicBoolean(true);
        Runnable lookup = () -> {
            transact(template -> {}, changes.get() ? accounts::debit : accounts::find);
            catchThrowable(() -> transact(template -> {}, () -> {
                if (throwsInside) {
                    throw new ResponseStatusException(HttpStatus.NOT_FOUND);
                }
            }));
        };
        stock.handler = (request, response) -> {
            lookup.run();
            response.sendError(404);
        };
        if (!hasView) {
            stock.back = (request, response, chain) -> {
                lookup.run();
                ((HttpServletResponse) response).sendError(404);
            };
        }
        assertThatThrownBy(() -> order(() -> lookUp("/handler"))).hasMessageContaining("answered 404");
        expectTransfers(0);
        changes.set(false);
        assertThat(order(() -> lookUp("/handler"))).isEqualTo(404);
    }

    @ParameterizedTest
    @ValueSource(strings = {"/callable", "/deferred", "/events", "/stream"})
    void refusesAnAsynchronousHandler(String path) {
        expectRefusal(path, 409, "the handler ");
    }

    @Test
    void requiresNewCommitsByItself() {
        serve((request, response) -> transact(
                template -> template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW),
                () -> jdbc.update("UPDATE accounts SET balance = 7 WHERE id = 2")));
        orderAndFail(caller, () -> post("/handler"));
        expectTransfers(0);
        assertThat(Stage.A.settledBalance(2)).isEqualTo(7);
        order(() -> post("/handler"));
        expectTransfers(1);
    }

    @Test
    void isolationLevelAppliesOrIsRefused() {
        Stock.Handler serializable = (request, response) -> transact(
                template -> template.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE),
                () -> {
                    assertThat(jdbc.queryForObject("SHOW transaction_isolation", String.class))
                            .isEqualTo("serializable");
                    jdbc.update(Stock.DEBIT);
                });
        serve(serializable);
        assertThat(expectRefusal("/handler", 500, "isolation")).hasMessageNotContaining("expected");
        stock.handler = serializable;
        order(() -> post("/handler"));
        expectTransfers(1);
    }

    @Test
    @ExtendWith(OutputCaptureExtension.class)
    void viewsEntityManagerFlushesBeforeTheVote(CapturedOutput log) {
        stock.handler = (request, response) -> accounts.debit();
        orderAndFail(caller, () -> post("/handler"));
        expectTransfers(0);
        stock.handler = (request, response) -> {
            accounts.debit();
            response.setStatus(500);
        };
        assertThatThrownBy(() -> order(() -> post("/handler"))).isInstanceOf(RestClientResponseException.class);
        stock.handler = (request, response) -> accounts.debit();
        order(() -> post("/handler"));
        expectTransfers(1);
        assertThat(log).doesNotContain("afterCompletion threw exception");
    }

    /** A plain servlet has no open-in-view. */
    @Test
    void transactionalMethodsShareAnEntityManager() {
        stock.back = (request, response, chain) -> {
            accounts.debit();
            accounts.debit();
        };
        order(() -> post("/handler"));
        assertThat(Stage.A.settledBalance(1)).isEqualTo(980);
    }

    @Test
    void refusesAHookAfterTheCommit() {
        AtomicBoolean hasRun = new AtomicBoolean();
        serve((request, response) -> transact(template -> {}, () ->
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        hasRun.set(true);
                    }
                })));
        expectRefusal("/handler", 500, "cannot run in a service");
        assertThat(hasRun).isFalse();
    }

    @Test
    void refusesAListenerAfterTheCommit() {
        AtomicBoolean hasRun = new AtomicBoolean();
        serve((request, response) -> transact(template -> {}, () -> events.publishEvent(new Stock.Sold(hasRun))));
        expectRefusal("/handler", 500, "cannot run in a service");
        assertThat(hasRun).isFalse();
        post("/handler");
        assertThat(hasRun).isTrue();
    }

    @Test
    void leavesARetryToTheCaller() {
        AtomicInteger attempts = new AtomicInteger();
        serve((request, response) -> service.retry(() -> attempts.incrementAndGet() == 1
                ? jdbc.update("DO $$ BEGIN RAISE serialization_failure; END $$")
                : 0));
        caller.retry(2, () -> order(() -> post("/handler")));
        assertThat(attempts).hasValue(2);
        assertThat(runs).hasValue(2);
        expectTransfers(1);
    }

    @Test
    void refusesALockAndAnExportEvenIfTheHandlerGoesOn() {
        serve((request, response) -> catchThrowable(() -> service.transaction().lock("java-service")));
        expectRefusal("/handler", 409, "lock");
        serve((request, response) -> catchThrowable(() -> service.transaction().export("stock")));
        expectRefusal("/handler", 409, "export");
    }

    @Test
    void refusesAPoolThatIsNotWrapped() {
        serve((request, response) -> new JdbcTemplate(callerPool).execute("SELECT 1"));
        expectRefusal("/handler", 500, "assent.outside");
    }

    @Test
    void jobAppearsWithTheCallersCommit() throws Exception {
        serve((request, response) -> service.transaction().execute("jobs", "RPUSH", "java-service", 1));
        orderAndFail(caller, () -> post("/handler"));
        order(() -> post("/handler"));
        assertThat(Redis.ask("LLEN java-service", "DEL java-service")).isEqualTo(":1 :1");
    }

    @Test
    void springSecurityComesFirst() {
        RestClientResponseException error =
                catchThrowableOfType(RestClientResponseException.class, () -> order(() -> post("/private")));
        assertThat(error).hasMessageStartingWith("status 401");
        assertThat(causeOf(error).code()).isEqualTo(AssentException.Code.PROTOCOL);

        serve((request, response) -> {
            throw new AccessDeniedException("method security");
        });
        expectRefusal("/handler", 401, "method security");
    }

    private void transact(Consumer<TransactionTemplate> settings, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        settings.accept(template);
        template.executeWithoutResult(status -> work.run());
    }
}
