package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import assent.Assent;
import assent.AssentException;
import assent.spring.AssentTransactionManager;
import assent.spring.web.AssentInterceptor;
import assent.tests.Bank;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import java.net.http.HttpClient;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInstance;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.http.ResponseEntity;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientResponseException;

/** The service {@link Stock} on Tomcat, and a caller with a client of its own that credits account 1 of bank_b. */
@SpringBootTest(
        classes = Stock.class,
        webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT,
        properties = {"assent.join.enabled=true", "server.address=127.0.0.1", "spring.jpa.open-in-view=true",
            "spring.main.banner-mode=off"})
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
abstract class Scene {
    static final String CREDIT = "UPDATE accounts SET balance = balance + 10 WHERE id = 1";
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    final Assent caller = Assent.open();
    final HikariDataSource callerPool = Stage.B.pool();
    final AtomicInteger runs = new AtomicInteger();

    @Autowired
    Stock stock;

    @Autowired
    Assent service;

    @Autowired
    JdbcTemplate jdbc;

    @Value("http://127.0.0.1:${local.server.port}/stock")
    String url;

    RestClient http;

    @BeforeEach
    void reset() {
        Stage.reset();
        runs.set(0);
        stock.front = (request, response, chain) -> chain.doFilter(request, response);
        stock.back = stock.front;
        serve((request, response) -> {});
        http = clientOf(new AssentInterceptor(caller, Map.of("stock", url))).build();
    }

    @AfterAll
    void close() {
        caller.close();
        callerPool.close();
    }

    RestClient.Builder clientOf(AssentInterceptor interceptor) {
        return RestClient.builder()
                .baseUrl(url)
                .requestFactory(new JdkClientHttpRequestFactory(HTTP))
                .requestInterceptor(interceptor);
    }

    /** Lets the handler debit, and then do more. */
    void serve(Stock.Handler more) {
        stock.handler = (request, response) -> {
            jdbc.update(Stock.DEBIT);
            more.handle(request, response);
        };
    }

    ResponseEntity<String> post(String path) {
        return http.post().uri(path).retrieve().toEntity(String.class);
    }

    /** Returns the status of a GET. */
    int lookUp(String path) {
        return http.get().uri(path).exchange((request, response) -> response.getStatusCode().value());
    }

    /** Shows this client that the service votes. */
    static void makeKnown(Assent assent, RestClient client) {
        new TransactionTemplate(new AssentTransactionManager(assent)).execute(status ->
                client.get().uri("/missing").exchange((request, response) -> response.getStatusCode()));
    }

    /** Runs a transaction that credits and then calls. */
    <T> T order(Supplier<T> calls) {
        return order(caller, calls);
    }

    <T> T order(Assent assent, Supplier<T> calls) {
        return new TransactionTemplate(new AssentTransactionManager(assent)).execute(status -> {
            runs.incrementAndGet();
            new JdbcTemplate(assent.dataSource("bank_b", callerPool)).update(CREDIT);
            return calls.get();
        });
    }

    /** Calls, and then fails. */
    void orderAndFail(Assent assent, Runnable calls) {
        assertThatThrownBy(() -> order(assent, () -> {
            calls.run();
            throw new Stock.SoldOut();
        })).isInstanceOf(Stock.SoldOut.class);
    }

    /** Checks that the service votes no, that no retry can help, and that nothing is committed. */
    RestClientResponseException expectRefusal(String path, int status, String reason) {
        RestClientResponseException error =
                catchThrowableOfType(RestClientResponseException.class, () -> order(() -> post(path)));
        assertThat(error).hasMessageContaining(reason);
        assertThat(error.getStatusCode().value()).isEqualTo(status);
        assertThat(causeOf(error).code()).isEqualTo(AssentException.Code.ROLLED_BACK);
        assertThat(causeOf(error).isRetryable()).isFalse();
        expectTransfers(0);
        return error;
    }

    static AssentException causeOf(RestClientResponseException error) {
        return (AssentException) error.getCause();
    }

    static void expectTransfers(int count) {
        expectTransfers(Stage.A, count);
    }

    static void expectTransfers(Bank bank, int count) {
        assertThat(bank.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE - 10L * count);
        assertThat(Stage.B.settledBalance(1)).isEqualTo(Bank.OPENING_BALANCE + 10L * count);
    }
}
