package assent.tests.jms;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnectionFactory;
import java.io.IOException;

/** The tested brokers. Their clients' classes have the same names. */
enum Kind {
    ARTEMIS,
    CLASSIC;

    static final String USER = "app";
    static final String PASSWORD = "secret";

    private Broker shared;

    /** Returns the broker that the tests share. It ends with this JVM. */
    Broker broker() throws IOException {
        if (shared == null) {
            shared = new Broker(this).start();
        }
        return shared;
    }

    <T> T choose(T artemis, T classic) {
        return this == ARTEMIS ? artemis : classic;
    }

    XAConnectionFactory xaFactory(String url) {
        return xaFactory(url, PASSWORD);
    }

    XAConnectionFactory xaFactory(String url, String password) {
        return this == ARTEMIS
                ? new org.apache.activemq.artemis.jms.client.ActiveMQXAConnectionFactory(url, USER, password)
                : new org.apache.activemq.ActiveMQXAConnectionFactory(USER, password, url);
    }

    ConnectionFactory plainFactory(String url) {
        return this == ARTEMIS
                ? new org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory(url, USER, PASSWORD)
                : new org.apache.activemq.ActiveMQConnectionFactory(USER, PASSWORD, url);
    }
}
