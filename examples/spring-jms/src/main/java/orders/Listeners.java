package orders;

import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.stereotype.Component;

@Component
class Listeners {
    private final JdbcTemplate jdbc;
    private final JmsTemplate jms;

    Listeners(JdbcTemplate jdbc, JmsTemplate jms) {
        this.jdbc = jdbc;
        this.jms = jms;
    }

    @JmsListener(destination = "orders")
    void accept(String item) {
        jms.convertAndSend("shipping", item);
        jdbc.update("INSERT INTO ordered_items (item) VALUES (?)", item);
    }

    @JmsListener(destination = "shipping")
    void ship(String item) {
        System.out.println("shipped: " + item);
    }

    @JmsListener(destination = "DLQ")
    void report(String item) {
        System.out.println("dead letter: " + item);
    }
}
