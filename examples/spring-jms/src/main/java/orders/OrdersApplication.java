package orders;

import assent.Assent;
import com.zaxxer.hikari.HikariDataSource;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jms.core.JmsTemplate;

@SpringBootApplication
public class OrdersApplication {
    public static void main(String[] arguments) {
        SpringApplication.run(OrdersApplication.class, arguments);
    }

    @Bean
    HikariDataSource pool(@Value("${orders.url}") String url) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(url);
        return pool;
    }

    @Bean
    @Primary
    DataSource database(Assent assent, HikariDataSource pool) {
        return assent.dataSource("bank_a", pool);
    }

    /** Orders each item on the command line. */
    @Bean
    ApplicationRunner customer(JmsTemplate jms) {
        return arguments -> arguments.getNonOptionArgs().forEach(item -> jms.convertAndSend("orders", item));
    }
}
