package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import assent.Assent;
import assent.AssentException;
import assent.AssentTransaction;
import assent.Call;
import assent.Vote;
import assent.servlet.AssentFilter;
import assent.spring.web.AssentInterceptor;
import assent.testing.TestingAssent;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.http.HttpClient;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Phaser;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.http.ProblemDetail;
import org.springframework.http.client.BufferingClientHttpRequestFactory;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.mock.web.MockHttpServletResponse;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.web.client.ResourceAccessException;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientResponseException;
import org.springframework.web.client.RestTemplate;

/** The interceptor, with real responses. */
class CallerTest extends Scene {
    @ParameterizedTest
    @CsvSource({"502, 2", "503, 2", "504, 2", "500, 1", "404, 1", "302, 1", "200, 1"})
    void retriesOnlyIfAProxyHasAnswered(int status, int expectedRuns) {
        makeKnown(caller, http);
        stock.front = (request, response, chain) -> ((HttpServletResponse) response).setStatus(status);
        assertThatThrownBy(() -> caller.retry(2, () -> order(() -> post("/handler"))))
                .isInstanceOf(RestClientResponseException.class)
                .hasMessageContaining(String.valueOf(status));
        assertThat(runs).hasValue(expectedRuns);
        expectTransfers(0);
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void retriesSilenceOnlyIfTheServiceJoins(boolean isTesting) {
        try (Assent assent = isTesting ? new TestingAssent() : Assent.open()) {
            http = clientOf(new AssentInterceptor(assent, Map.of("stock", url))).build();
            AtomicInteger requests = new AtomicInteger();
            Filter proxy = (request, response, chain) -> {
                requests.incrementAndGet();
                ((HttpServletResponse) response).setStatus(504);
            };
            stock.front = proxy;
            Throwable failure = catchThrowable(() -> assent.retry(2, () -> order(assent, () -> post("/handler"))));
            assertThat(failure.getSuppressed()).singleElement().asString().contains("stock has never voted");
            AssentException second = catchThrowableOfType(AssentException.class, () -> order(assent, () -> {
                catchThrowable(() -> post("/handler"));
                return post("/handler");
            }));
            assertThat(second).hasMessageContainingAll("answered 504", "is not sent").matches(e -> !e.isRetryable());
            assertThatThrownBy(() -> order(assent, () -> catchThrowable(() -> post("/handler")))).rootCause()
                    .hasMessageContaining("has never voted").matches(e -> !((AssentException) e).isRetryable());
            assertThat(requests).hasValue(3);

            Filter join = new AssentFilter(isTesting ? assent : service);
            stock.front = (request, response, chain) -> {
                join.doFilter(request, new MockHttpServletResponse(), (joined, lost) -> {});
                proxy.doFilter(request, response, chain);
            };
            catchThrowable(() -> assent.retry(2, () -> order(assent, () -> post("/handler"))));
            assertThat(requests).hasValue(5);

            stock.front = (request, response, chain) -> join.doFilter(request, response, (joined, held) -> {});
            order(assent, () -> post("/handler"));
            stock.front = proxy;
            catchThrowable(() -> assent.retry(2, () -> order(assent, () -> post("/handler"))));
            assertThat(requests).hasValue(7);
        }
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void brokenBodyWithdrawsTheVote(boolean isTesting) {
        try (Assent assent = isTesting ? new TestingAssent() : Assent.open()) {
            Filter join = new AssentFilter(isTesting ? assent : service);
            stock.front = (request, response, chain) -> join.doFilter(request, response, (joined, held) -> {
                held.setContentLength(runs.get() == 1 ? 100 : 4);
                ((HttpServletResponse) held).setHeader("Connection", "close");
                held.getWriter().print("done");
            });
            http = clientOf(new AssentInterceptor(assent, Map.of("stock", url)))
                    .requestFactory(new SimpleClientHttpRequestFactory()).build();
            assent.retry(2, () -> order(assent, () -> catchThrowable(() -> post("/handler"))));
            assertThat(runs).hasValue(2);
        }
    }

    @Test
    void anotherErrorDoesNotRetryAStrangerThatIsStillWorking() {
        Phaser together = new Phaser(2);
        stock.front = (request, response, chain) -> {
            together.arriveAndAwaitAdvance();
            together.arriveAndAwaitAdvance();
        };
        http = clientOf(new AssentInterceptor(caller, Map.of("slow", url))).build();
        JdbcTemplate bank = new JdbcTemplate(caller.dataSource("bank_b", callerPool));
        Throwable failure = catchThrowable(() -> caller.retry(2, () -> order(() -> {
            assertThat(runs).hasValue(1);
            var inTransaction = AssentInterceptor.in(caller.transaction());
            CompletableFuture.runAsync(() -> http.post().attributes(inTransaction).retrieve().toBodilessEntity())
                    .whenComplete((response, error) -> together.forceTermination());
            together.arriveAndAwaitAdvance();
            return bank.update("DO $$ BEGIN RAISE serialization_failure; END $$");
        })));
        together.arrive();
        assertThat(failure.getSuppressed()).singleElement().asString().contains("slow has never voted");
    }

    @Test
    void callsAgainAfterTheReturnToASavepoint() {
        JdbcTemplate bank = new JdbcTemplate(caller.dataSource("bank_b", callerPool));
        order(() -> {
            bank.execute("SAVEPOINT before_error");
            catchThrowable(() -> bank.execute("SELEC 1"));
            assertThatThrownBy(() -> post("/reserve")).hasMessageContainingAll("SELEC", "is not sent");
            bank.execute("ROLLBACK TO before_error");
            bank.execute("RELEASE before_error");
            return post("/reserve");
        });
        assertThatThrownBy(() -> order(() -> {
            caller.synchronizationRegistry().setRollbackOnly();
            return post("/reserve");
        })).hasMessageContainingAll("marked", "is not sent");
        expectTransfers(1);
    }

    /** HttpURLConnection sends a GET again if the server hangs up. */
    @Test
    void refusedConnectionAfterAResendProvesNothing() throws Exception {
        try (ServerSocket listener = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            CompletableFuture<Void> crash = CompletableFuture.runAsync(() -> {
                try (Socket accepted = listener.accept(); listener) {
                    accepted.getInputStream().read();
                } catch (IOException e) {
                    throw new UncheckedIOException(e);
                }
            });
            String dying = "http://127.0.0.1:" + listener.getLocalPort();
            http = clientOf(new AssentInterceptor(caller, Map.of("dying", dying))).baseUrl(dying)
                    .requestFactory(new SimpleClientHttpRequestFactory() {}).build();
            assertThatThrownBy(() -> caller.retry(2, () -> order(() -> http.get().retrieve().toBodilessEntity())))
                    .isInstanceOf(ResourceAccessException.class).hasCauseInstanceOf(ConnectException.class);
            crash.join();
        }
        assertThat(runs).hasValue(1);
    }

    @Test
    void refusesAFactoryThatFollowsRedirects() {
        serve((request, response) -> response.sendRedirect("/stock/reserve"));
        HttpClient following = HttpClient.newBuilder().followRedirects(HttpClient.Redirect.NORMAL).build();
        for (var factory : List.of(new JdkClientHttpRequestFactory(following),
                new BufferingClientHttpRequestFactory(new SimpleClientHttpRequestFactory()))) {
            http = clientOf(new AssentInterceptor(caller, Map.of("stock", url))).requestFactory(factory).build();
            runs.set(0);
            assertThatThrownBy(() -> caller.retry(2, () -> order(() -> catchThrowable(() -> lookUp("/handler")))))
                    .isInstanceOf(UnexpectedRollbackException.class).hasStackTraceContaining("follows redirects");
            assertThat(runs).hasValue(1);
            assertThat(lookUp("/missing")).isEqualTo(404);
            makeKnown(caller, clientOf(new AssentInterceptor(caller, Map.of())).requestFactory(factory).build());
        }
        expectTransfers(0);
    }

    @Test
    void keepsTheProgramsCacheDirectives() {
        stock.handler = (request, response) -> response.getWriter().print(request.getHeader("Cache-Control"));
        assertThat(order(() -> http.get().uri("/handler").header("Cache-Control", "no-transform").retrieve()
                .body(String.class))).isEqualTo("no-transform, no-cache, no-store");
    }

    @Test
    void retriesAfterALostResponse() {
        http = http.mutate().requestInterceptor((request, body, execution) -> {
            if (runs.get() > 1) {
                return execution.execute(request, body);
            }
            execution.execute(request, body).close();
            throw new IOException("connection reset");
        }).build();
        caller.retry(() -> order(() -> post("/reserve")));
        assertThat(runs.get()).isGreaterThan(1);
        expectTransfers(1);
    }

    /** Spring 6 skips the later interceptors when an earlier one repeats its request. */
    @Test
    void requestThatAnEarlierInterceptorRepeatsDoesNotCommitByItself() {
        stock.front = (request, response, chain) -> {
            stock.front = stock.back;
            ((HttpServletResponse) response).setStatus(503);
        };
        http = http.mutate().requestInterceptors(list -> list.add(0, (request, body, execution) -> {
            try {
                return execution.execute(request, body);
            } catch (RestClientResponseException e) {
                return execution.execute(request, body);
            }
        })).build();
        assertThatThrownBy(() -> order(() -> post("/reserve")))
                .isInstanceOfAny(AssentException.class, RestClientResponseException.class);
        expectTransfers(0);
    }

    @Test
    void refusalsBodyCanBeDecoded() {
        serve((request, response) -> {
            response.setStatus(410);
            response.setContentType("application/problem+json");
            response.getOutputStream().print("{\"status\": 410, \"detail\": \"sold out\", \"left\": 0}");
        });
        ProblemDetail problem = expectRefusal("/handler", 410, "answered 410").getResponseBodyAs(ProblemDetail.class);
        assertThat(problem.getDetail()).isEqualTo("sold out");
        assertThat(problem.getProperties()).containsEntry("left", 0);

        serve((request, response) -> {
            response.setStatus(410);
            response.setContentType("text/plain;charset=ISO-8859-1");
            response.getWriter().print("épuisé");
        });
        assertThat(expectRefusal("/handler", 410, "answered 410").getResponseBodyAsString()).isEqualTo("épuisé");
    }

    @Test
    void savepointCannotUndoACall() {
        JdbcTemplate bank = new JdbcTemplate(caller.dataSource("bank_b", callerPool));
        assertThatThrownBy(() -> order(() -> {
            bank.execute("SAVEPOINT before_call");
            post("/reserve");
            return bank.update("ROLLBACK TO before_call");
        })).hasMessageContaining("savepoint");
        expectTransfers(0);
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void retriesAfterATemporaryRefusal(boolean handlerThrows) {
        String conflict = "DO $$ BEGIN RAISE serialization_failure; END $$";
        serve((request, response) -> {
            if (runs.get() == 1 && handlerThrows) {
                jdbc.execute(conflict);
            } else if (runs.get() == 1) {
                catchThrowable(() -> jdbc.execute(conflict));
                response.sendError(409);
            }
        });
        caller.retry(2, () -> order(() -> post("/handler")));
        assertThat(runs).hasValue(2);
        expectTransfers(1);
    }

    @Test
    void ignoredFailureForbidsTheCommit() {
        assertThatThrownBy(() -> order(() -> catchThrowable(() -> post("/missing"))))
                .isInstanceOf(UnexpectedRollbackException.class); // The service has voted, so it is known.
        stock.front = (request, response, chain) -> ((HttpServletResponse) response).setStatus(502);
        assertThatThrownBy(() -> caller.retry(2, () -> order(() -> catchThrowable(() -> post("/handler")))))
                .isInstanceOf(UnexpectedRollbackException.class);
        assertThat(runs).hasValue(3);
        expectTransfers(0);
    }

    @Test
    void sendsNothingAfterTheTimeout() throws Exception {
        stock.front = (request, response, chain) -> runs.incrementAndGet();
        caller.userTransaction().setTransactionTimeout(1);
        caller.userTransaction().begin();
        caller.userTransaction().setTransactionTimeout(0);
        Stage.eventually("it times out", () -> caller.userTransaction().getStatus() == Status.STATUS_MARKED_ROLLBACK);
        assertThatThrownBy(() -> post("/handler")).isInstanceOf(AssentException.class);
        assertThatThrownBy(caller.userTransaction()::commit).isInstanceOf(RollbackException.class);
        assertThat(runs).hasValue(0);
    }

    @Test
    void threadsCallAtTheSameTime() {
        Phaser together = new Phaser(2);
        stock.back = (request, response, chain) -> {
            jdbc.update("UPDATE accounts SET balance = 7 WHERE id = ?", Integer.valueOf(request.getParameter("item")));
            together.arriveAndAwaitAdvance();
        };
        ExecutorService executor = Executors.newCachedThreadPool();
        try {
            orderAndFail(caller, () -> reserveAll(caller, http, executor, List.of(2, 3)));
            assertThat(Stage.A.settledBalance(2) + Stage.A.settledBalance(3)).isEqualTo(2000);
            order(() -> reserveAll(caller, http, executor, List.of(2, 3)));
            assertThat(Stage.A.settledBalance(2) + Stage.A.settledBalance(3)).isEqualTo(14);
        } finally {
            executor.shutdown();
        }
    }

    private static Void reserveAll(Assent assent, RestClient stock, ExecutorService executor, List<Integer> items) {
        var inTransaction = AssentInterceptor.in(assent.transaction());
        var calls = items.stream().map(item -> CompletableFuture.runAsync(() ->
                stock.post().uri("/reserve?item={item}", item).attributes(inTransaction).retrieve().toBodilessEntity(),
                executor));
        CompletableFuture.allOf(calls.toArray(CompletableFuture<?>[]::new)).join();
        return null;
    }

    @Test
    void requestForAFinishedTransactionIsNotSent() {
        AssentTransaction over = order(() -> {
            post("/reserve");
            return caller.transaction();
        });
        assertThatThrownBy(() -> http.post().uri("/reserve").attributes(AssentInterceptor.in(over)).retrieve()
                .toBodilessEntity()).isInstanceOf(AssentException.class);
        expectTransfers(1);
    }

    @Test
    void strictModeRefusesAWriteFromAnotherThread() {
        http = clientOf(new AssentInterceptor(caller, Map.of("stock", url)).strict()).build();
        assertThatThrownBy(() -> order(() -> CompletableFuture.supplyAsync(() -> post("/reserve")).join()))
                .hasCauseInstanceOf(IllegalStateException.class)
                .hasMessageContaining("stock: this thread has no transaction");
        assertThatIllegalStateException().isThrownBy(() -> post("/reserve"));
        stock.handler = (request, response) -> response.getWriter().print("read");
        assertThat(http.get().uri("/handler").retrieve().body(String.class)).isEqualTo("read");
        expectTransfers(0);

        orderAndFail(caller, () ->
                http.post().uri("/reserve").attributes(AssentInterceptor.outside()).retrieve().toBodilessEntity());
        assertThat(Stage.A.settledBalance(1)).isEqualTo(990);
    }

    @Test
    @SuppressWarnings("removal")
    void restTemplateTakesPartEvenWithTheInterceptorTwice() {
        AssentInterceptor interceptor = new AssentInterceptor(caller, Map.of("stock", url));
        RestTemplate template = new RestTemplate();
        template.setInterceptors(List.of(interceptor, interceptor));
        orderAndFail(caller, () -> template.postForObject(url + "/reserve", null, String.class));
        order(() -> template.postForObject(url + "/reserve", null, String.class));
        expectTransfers(1);
    }

    @Test
    void serviceCallsAnotherOne() {
        RestClient onward = clientOf(new AssentInterceptor(service, Map.of("stock", url))).build();
        stock.handler = (request, response) -> onward.post().uri("/reserve").retrieve().toBodilessEntity();
        orderAndFail(caller, () -> post("/handler"));
        order(() -> post("/handler"));
        expectTransfers(1);
    }

    @ParameterizedTest
    @CsvSource({"503, is unavailable, 2", "200, no vote, 1"})
    void retriesIfANestedCallIsLost(int status, String reason, int expectedRuns) {
        RestClient onward = clientOf(new AssentInterceptor(service, Map.of("stock", url))).build();
        makeKnown(service, onward);
        serve((request, response) -> {
            stock.front = (nested, answer, chain) -> {
                stock.front = stock.back;
                ((HttpServletResponse) answer).setStatus(status);
            };
            onward.post().uri("/reserve").retrieve().toBodilessEntity();
        });
        assertThatThrownBy(() -> caller.retry(2, () -> order(() -> post("/handler"))))
                .isInstanceOf(RestClientResponseException.class)
                .hasMessageContaining(reason);
        assertThat(runs).hasValue(expectedRuns);
        expectTransfers(0);
    }

    @Test
    void chainLeadsThroughPython() throws Exception {
        ProcessBuilder python = new ProcessBuilder(
                "/usr/bin/python3", "-B", "tests/e2e/java/src/test/resources/services/relay.py", url);
        python.environment().put("PYTHONPATH", "libtx/python");
        python.environment().put("LD_LIBRARY_PATH", System.getenv("ASSENT_BUILD"));
        Process relay = python.redirectError(Redirect.INHERIT).start();
        try {
            String relayUrl = "http://127.0.0.1:" + Integer.parseInt(relay.inputReader().readLine());
            http = clientOf(new AssentInterceptor(caller, Map.of("relay", relayUrl))).baseUrl(relayUrl).build();
            expectRefusal("/sold-out", 409, "marked");
            orderAndFail(caller, () -> post("/reserve"));
            order(() -> post("/reserve"));
            expectTransfers(1);
        } finally {
            relay.destroy();
            relay.waitFor();
        }
    }

    @Test
    void testingClientsCallAndJoin() {
        try (TestingAssent testing = new TestingAssent(); HikariDataSource pool = Stage.M.pool()) {
            JdbcTemplate bank = new JdbcTemplate(testing.dataSource("bank_m", pool));
            stock.front = new AssentFilter(testing);
            stock.handler = (request, response) -> bank.update(Stock.DEBIT);
            http = clientOf(new AssentInterceptor(testing, Map.of("stock", url))).build();
            orderAndFail(testing, () -> post("/handler"));
            assertThatThrownBy(() -> order(testing, () -> post("/missing"))).hasMessageContaining("answered 404");
            assertThatThrownBy(() -> order(testing, () -> {
                stock.handler = (request, response) -> response.setStatus(404 * bank.update(Stock.DEBIT));
                return lookUp("/handler");
            })).hasMessageContaining("answered 404");
            stock.handler = (request, response) -> bank.update(Stock.DEBIT);
            order(testing, () -> {
                assertThat(lookUp("/missing")).isEqualTo(404);
                return post("/handler");
            });
            expectTransfers(Stage.M, 1);
        }
    }

    @ParameterizedTest
    @CsvSource({"true", "false"})
    void lookupRefusesIfANestedCallHasWritten(boolean isTesting) {
        try (Assent assent = isTesting ? new TestingAssent() : Assent.open(); HikariDataSource pool = Stage.A.pool()) {
            JdbcTemplate bank = new JdbcTemplate(assent.dataSource("bank_a", pool));
            http = clientOf(new AssentInterceptor(assent, Map.of("stock", url))).build();
            Filter join = new AssentFilter(assent);
            stock.front = (request, response, chain) -> join.doFilter(request, response, (joined, held) -> {
                if (joined.getParameter("onward") != null) {
                    post("/handler?action=" + joined.getParameter("onward"));
                    ((HttpServletResponse) held).setStatus(404);
                } else {
                    bank.execute(joined.getParameter("action").equals("write") ? Stock.DEBIT : "SELECT 1");
                }
            });
            assertThatThrownBy(() -> order(assent, () -> lookUp("/handler?onward=write")))
                    .hasCauseInstanceOf(AssentException.class);
            assertThat(order(assent, () -> lookUp("/handler?onward=read"))).isEqualTo(404);
            assertThat(Stage.A.settledBalance(1)).isEqualTo(1000);
        }
    }

    @Test
    void anyTransportCarriesACall() {
        order(() -> callByHand(caller));
        expectTransfers(1);
    }

    private Void callByHand(Assent assent) {
        Call call = assent.transaction().call("stock");
        call.accept(send(call.context()));
        return null;
    }

    private String send(String context) {
        return CompletableFuture.supplyAsync(() -> receive(context)).join();
    }

    private String receive(String context) {
        Assent assent = service;
        Vote vote = assent.join(context, Set.of(), this::reserveItem);
        return vote.text().orElse(null);
    }

    private int reserveItem() {
        return jdbc.update(Stock.DEBIT);
    }
}
