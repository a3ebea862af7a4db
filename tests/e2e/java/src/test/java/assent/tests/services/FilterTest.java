package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import assent.Assent;
import assent.Call;
import assent.servlet.AssentFilter;
import assent.tests.Driver;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.servlet.Filter;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletRequestWrapper;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.ServletResponseWrapper;
import jakarta.servlet.http.HttpUpgradeHandler;
import java.io.IOException;
import java.nio.file.Path;
import java.sql.PreparedStatement;
import java.util.Collections;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestClientResponseException;

/** The filter, as a servlet sees it. */
class FilterTest extends Scene {
    private static final String FAILING = "INSERT INTO accounts VALUES (1, 0)";

    @Tag("mysql")
    @ParameterizedTest
    @EnumSource(Driver.class)
    void serviceEndsWithItsCaller(Driver driver) {
        try (HikariDataSource pool = driver.bank().pool()) {
            JdbcTemplate bank = new JdbcTemplate(service.dataSource(driver.bank().resource(), pool));
            stock.handler = (request, response) -> bank.update(Stock.DEBIT);
            orderAndFail(caller, () -> post("/handler"));
            expectTransfers(driver.bank(), 0);
            for (int count = 1; count <= 2; count++) {
                long before = driver.bank().balance(1);
                assertThat(order(() -> {
                    post("/handler");
                    return driver.bank().balance(1);
                })).isEqualTo(before);
                expectTransfers(driver.bank(), count);
            }
        }
    }

    @Test
    void keepsTheResponseAndHidesTheContext() {
        serve((request, response) -> {
            assertThat(request.getHeader("assent-context")).isNull();
            assertThat(request.getHeaders(Call.CONTEXT_HEADER).hasMoreElements()).isFalse();
            assertThat(Collections.list(request.getHeaderNames())).noneMatch(Call.CONTEXT_HEADER::equalsIgnoreCase);
            response.setHeader("Dropped", "1");
            response.getOutputStream().print("dropped");
            response.reset();
            response.setStatus(201);
            response.setHeader("Kept", "1");
            response.setHeader(Call.VOTE_HEADER, "copied from another response");
            response.setContentType("text/plain;charset=UTF-16");
            response.getWriter().print("é".repeat(100_000));
            response.flushBuffer();
            response.getWriter().close();
        });
        ResponseEntity<String> response = order(() -> post("/handler"));
        assertThat(response.getStatusCode().value()).isEqualTo(201);
        assertThat(response.getBody()).isEqualTo("é".repeat(100_000));
        assertThat(response.getHeaders().get("Kept")).containsExactly("1");
        assertThat(response.getHeaders().get("Dropped")).isNull();
        assertThat(response.getHeaders().get("Vary")).containsExactly(Call.CONTEXT_HEADER);
        assertThat(response.getHeaders().get("Cache-Control")).containsExactly("no-store");
        assertThat(response.getHeaders().get("X-Content-Type-Options")).as("Spring Security's").isNotEmpty();
        expectTransfers(1);
    }

    @Test
    void requestWithoutAContextRunsAsBefore() {
        assertThat(post("/callable").getHeaders().get(Call.VOTE_HEADER)).isNull();
        assertThat(Stage.A.settledBalance(1)).isEqualTo(990);
    }

    @Test
    void voteSurvivesARedirect() {
        serve((request, response) -> {
            response.getWriter().print("dropped");
            response.sendRedirect("/stock/elsewhere");
            assertThat(response.isCommitted()).isTrue();
        });
        ResponseEntity<String> response = order(() -> post("/handler"));
        assertThat(response.getStatusCode().value()).isEqualTo(302);
        assertThat(response.getHeaders().getFirst("Location")).endsWith("/stock/elsewhere");
        assertThat(response.getBody()).isNull();
        expectTransfers(1);
    }

    @Test
    void voteSurvivesAnInclude() {
        stock.handler = (request, response) ->
                request.getRequestDispatcher("/stock/reserve").include(request, response);
        assertThat(order(() -> post("/handler")).getBody()).isEqualTo("{\"reserved\":1}");
        expectTransfers(1);
    }

    @Test
    void errorStatusRefusesWithTheStatementsError() {
        serve((request, response) -> {
            catchThrowable(() -> jdbc.update(FAILING));
            response.setStatus(410);
            response.getWriter().print("sold out");
        });
        RestClientResponseException error = expectRefusal("/handler", 410, "answered 410");
        assertThat(error).isInstanceOf(HttpClientErrorException.Gone.class).hasMessageContaining("duplicate key");
        assertThat(error.getResponseBodyAsString()).isEqualTo("sold out");
        assertThat(causeOf(error).sqlState()).contains("23505");
    }

    @Test
    void voteSurvivesTheErrorPage() {
        serve((request, response) -> {
            response.sendError(503, "later");
            response.setStatus(200);
            assertThatIllegalStateException().isThrownBy(response::reset);
        });
        assertThat(expectRefusal("/handler", 503, "answered 503").getResponseBodyAsString()).contains("timestamp");
        expectRefusal("/missing", 404, "answered 404");
    }

    @Test
    void exceptionReachesTheContainer() {
        serve((request, response) -> {
            response.getOutputStream().print("half");
            response.flushBuffer();
            throw new IOException("broken");
        });
        assertThat(expectRefusal("/handler", 500, "broken").getResponseBodyAsString())
                .contains("timestamp")
                .doesNotContain("half");
    }

    @Test
    void voteSurvivesAResetBeforeTheErrorPage() {
        stock.front = (request, response, chain) -> {
            try {
                chain.doFilter(request, response);
            } finally {
                response.reset();
            }
        };
        serve((request, response) -> {
            throw new IOException("broken");
        });
        expectRefusal("/handler", 500, "broken");
    }

    Stream<Arguments> conflictReplacesTheResponse() {
        return Stream.of(
                refusal("duplicate key", (request, response) -> catchThrowable(() -> jdbc.update(FAILING))),
                refusal("marked", (request, response) -> service.transaction().setRollbackOnly()),
                refusal("asynchronous", (request, response) -> catchThrowable(request::startAsync)),
                refusal("protocols", (request, response) -> request.upgrade(HttpUpgradeHandler.class)),
                refusal("forwards", (request, response) ->
                        request.getRequestDispatcher("/stock/reserve").forward(request, response)),
                refusal("16 MiB", (request, response) -> response.getOutputStream().write(new byte[(16 << 20) + 1])),
                refusal("streams", (request, response) -> {
                    response.setContentType("text/event-stream");
                    while (!response.getWriter().checkError()) {
                        response.getWriter().print("data: 1\n\n");
                    }
                }));
    }

    private static Arguments refusal(String reason, Stock.Handler handler) {
        return arguments(reason, handler);
    }

    @ParameterizedTest(name = "{0}")
    @MethodSource
    void conflictReplacesTheResponse(String reason, Stock.Handler handler) {
        serve(handler);
        assertThat(expectRefusal("/handler", 409, reason).getResponseBodyAsString()).contains(reason);
    }

    @Test
    void handlerThatBypassesTheWrappersCommitsNothing() {
        serve((request, response) -> {
            Object raw = response;
            while (raw instanceof ServletResponseWrapper wrapper) {
                raw = wrapper.getResponse();
            }
            ((ServletResponse) raw).flushBuffer();
        });
        assertThatThrownBy(() -> order(() -> post("/handler"))).hasMessageContaining("vote");
        expectTransfers(0);

        serve((request, response) -> {
            Object raw = request;
            while (raw instanceof ServletRequestWrapper wrapper) {
                raw = wrapper.getRequest();
            }
            ((ServletRequest) raw).startAsync().complete();
        });
        assertThatThrownBy(() -> order(() -> post("/handler"))).isInstanceOf(RestClientResponseException.class);
        expectTransfers(0);
    }

    /** The statement's text changes its meaning after it was prepared, and then commits. */
    @Test
    void callerLearnsThatTheServiceHasCommittedAlone() {
        try (HikariDataSource pool = Stage.A.pool()) {
            pool.addDataSourceProperty("preferQueryMode", "simple");
            JdbcTemplate bank = new JdbcTemplate(service.dataSource("bank_a", pool));
            stock.handler = (request, response) -> bank.execute("SELECT '\\''; COMMIT --'", (PreparedStatement end) -> {
                bank.update(Stock.DEBIT);
                bank.execute("SET standard_conforming_strings = off");
                return end.execute();
            });
            assertThatThrownBy(() -> order(() -> post("/handler"))).isInstanceOf(HeuristicCompletionException.class);
        }
        assertThat(Stage.A.settledBalance(1)).isEqualTo(990);
        assertThat(Stage.B.settledBalance(1)).isEqualTo(1000);
    }

    @Test
    void admitsOnlyItsCallers() {
        assertThatIllegalArgumentException().isThrownBy(() -> new AssentFilter(service, Set.of()));
        stock.front = new AssentFilter(service, Set.of("somebody", "else"));
        expectRefusal("/handler", 403, "callers");
        String key = Path.of(System.getenv("ASSENT_IDENTITY")).getFileName().toString().replace(".key", "");
        stock.front = new AssentFilter(service, Set.of("somebody", key));
        order(() -> post("/handler"));
        expectTransfers(1);
    }

    @Test
    void malformedContextKeepsTheHandlerFromRunning() {
        RestClientResponseException error = catchThrowableOfType(RestClientResponseException.class,
                () -> http.post().uri("/handler").header(Call.CONTEXT_HEADER, "").retrieve().toBodilessEntity());
        assertThat(error.getStatusCode().value()).isEqualTo(409);
        expectTransfers(0);
    }

    @Test
    void callerRetriesIfTheClientIsClosed() {
        makeKnown(caller, http);
        Assent closed = Assent.open();
        closed.close();
        Filter stopping = new AssentFilter(closed);
        Filter running = stock.front;
        stock.front = (request, response, chain) ->
                (runs.get() == 1 ? stopping : running).doFilter(request, response, chain);
        caller.retry(2, () -> order(() -> post("/handler")));
        assertThat(runs).hasValue(2);
        expectTransfers(1);
    }
}
