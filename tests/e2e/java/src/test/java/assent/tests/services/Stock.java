package assent.tests.services;

import assent.Assent;
import assent.tests.Stage;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.security.access.AccessDeniedException;
import org.springframework.security.web.DefaultSecurityFilterChain;
import org.springframework.security.web.FilterChainProxy;
import org.springframework.security.web.access.ExceptionTranslationFilter;
import org.springframework.security.web.authentication.AnonymousAuthenticationFilter;
import org.springframework.security.web.authentication.HttpStatusEntryPoint;
import org.springframework.security.web.header.HeaderWriterFilter;
import org.springframework.security.web.header.writers.XContentTypeOptionsHeaderWriter;
import org.springframework.security.web.util.matcher.AnyRequestMatcher;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.context.request.async.DeferredResult;
import org.springframework.web.server.ResponseStatusException;
import org.springframework.web.servlet.mvc.method.annotation.SseEmitter;
import org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody;

/** A Spring Boot service that debits account 1 of bank_a. A test can replace its handler, and add filters. */
@EnableAutoConfiguration
@Import({Stock.Controller.class, Stock.Accounts.class})
class Stock {
    static final String DEBIT = "UPDATE accounts SET balance = balance - 10 WHERE id = 1";
    private static final int SECURITY_ORDER = -100; // Spring Boot's

    /** Is mapped to a 200. */
    static final class SoldOut extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    record Sold(AtomicBoolean isHeard) {}

    interface Handler {
        void handle(HttpServletRequest request, HttpServletResponse response) throws Exception;
    }

    volatile Handler handler;
    volatile Filter front;
    volatile Filter back;

    @Bean
    HikariDataSource pool() {
        return Stage.A.pool();
    }

    @Bean
    @Primary
    DataSource dataSource(Assent assent, HikariDataSource pool) {
        return assent.dataSource("bank_a", pool);
    }

    @Bean
    FilterRegistrationBean<Filter> front() {
        return register(SECURITY_ORDER - 1, (request, response, chain) -> front.doFilter(request, response, chain));
    }

    @Bean
    FilterRegistrationBean<Filter> back() {
        return register(0, (request, response, chain) -> back.doFilter(request, response, chain));
    }

    @Bean
    FilterRegistrationBean<Filter> security() {
        return register(SECURITY_ORDER, new FilterChainProxy(new DefaultSecurityFilterChain(AnyRequestMatcher.INSTANCE,
                new HeaderWriterFilter(List.of(new XContentTypeOptionsHeaderWriter())),
                new AnonymousAuthenticationFilter("key"),
                new ExceptionTranslationFilter(new HttpStatusEntryPoint(HttpStatus.UNAUTHORIZED)),
                (request, response, chain) -> {
                    if (((HttpServletRequest) request).getRequestURI().endsWith("/private")) {
                        throw new AccessDeniedException("private");
                    }
                    chain.doFilter(request, response);
                })));
    }

    private static FilterRegistrationBean<Filter> register(int order, Filter filter) {
        FilterRegistrationBean<Filter> registration = new FilterRegistrationBean<>(filter);
        registration.setOrder(order);
        return registration;
    }

    static class Accounts {
        @PersistenceContext
        private EntityManager entities;

        @Transactional
        public void debit() {
            entities.find(Account.class, 1).balance -= 10;
        }

        public void find() {
            entities.find(Account.class, 1);
        }

        @TransactionalEventListener
        public void hear(Sold event) {
            event.isHeard().set(true);
        }
    }

    @RestController
    @RequestMapping("/stock")
    static class Controller {
        private final Stock stock;
        private final JdbcTemplate jdbc;

        Controller(Stock stock, JdbcTemplate jdbc) {
            this.stock = stock;
            this.jdbc = jdbc;
        }

        @RequestMapping("/handler")
        void handler(HttpServletRequest request, HttpServletResponse response) throws Exception {
            stock.handler.handle(request, response);
        }

        @PostMapping("/reserve")
        @Transactional
        public Map<String, Integer> reserve() {
            if (jdbc.update(DEBIT) != 1) {
                throw new ResponseStatusException(HttpStatus.CONFLICT, "out of stock");
            }
            return Map.of("reserved", 1);
        }

        @PostMapping("/sold-out")
        @Transactional
        public void soldOut() {
            jdbc.update(DEBIT);
            throw new SoldOut();
        }

        @ExceptionHandler(SoldOut.class)
        String apologize() {
            return "sorry";
        }

        @PostMapping("/callable")
        Callable<Integer> callable() {
            return () -> jdbc.update(DEBIT);
        }

        @PostMapping("/deferred")
        DeferredResult<String> deferred() {
            jdbc.update(DEBIT);
            return new DeferredResult<>();
        }

        @PostMapping("/events")
        SseEmitter events() {
            return new SseEmitter();
        }

        @PostMapping("/stream")
        StreamingResponseBody stream() {
            return output -> jdbc.update(DEBIT);
        }
    }
}
