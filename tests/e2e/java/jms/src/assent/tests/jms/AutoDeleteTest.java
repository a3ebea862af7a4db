package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.util.ArrayList;
import java.util.List;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.artemis.core.transaction.impl.XidImpl;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Checks what the guide says about Artemis's queues that delete themselves. It needs no Assent. */
@Tag("trial")
class AutoDeleteTest {
    private static final Xid BRANCH = new XidImpl(new byte[] {1}, 1, new byte[] {1});

    private static final String BEFORE = """
            <address-settings>
              <address-setting match="kept"><auto-delete-queues>false</auto-delete-queues></address-setting>
              <address-setting match="late">
                <auto-delete-queues-delay>3600000</auto-delete-queues-delay>
              </address-setting>
              <address-setting match="created">
                <auto-delete-created-queues>true</auto-delete-created-queues>
              </address-setting>
              <address-setting match="purged">
                <auto-delete-queues>false</auto-delete-queues>
                <default-purge-on-no-consumers>true</default-purge-on-no-consumers>
              </address-setting>
            </address-settings>
            <addresses>
              <address name="configured"><anycast><queue name="configured"/></anycast></address>
              <address name="created"><anycast><queue name="created"/></anycast></address>
            </addresses>""";

    @Test
    void theGuidesSettingsKeepAPreparedMessage() throws Exception {
        String settings = Guide.readSettings(Kind.ARTEMIS);
        assertThat(listSurvivors(settings, settings, "shipping")).containsExactly("shipping");
    }

    @Test
    void otherSettingsLoseIt() throws Exception {
        assertThat(listSurvivors(BEFORE, BEFORE, "default", "kept", "late", "configured", "created", "purged"))
                .containsExactly("kept", "configured");
    }

    @Test
    void anExistingQueueKeepsItsSetting() throws Exception {
        assertThat(listSurvivors(BEFORE, Guide.readSettings(Kind.ARTEMIS), "default", "kept")).containsExactly("kept");
    }

    /** Restarts the broker between a prepare and its commit, and returns the queues whose message has arrived. */
    private static List<String> listSurvivors(String before, String after, String... queues) throws Exception {
        try (Broker broker = Guide.start(new Broker(Kind.ARTEMIS), before)) {
            prepare(broker, queues);
            broker.jvm.kill();
            Guide.start(broker, after);
            try (XAConnection connection = broker.kind.xaFactory(broker.url).createXAConnection()) {
                connection.createXASession().getXAResource().commit(BRANCH, false);
            }
            List<String> survivors = new ArrayList<>();
            for (String queue : queues) {
                survivors.addAll(broker.drain(queue, 0));
            }
            return survivors;
        }
    }

    private static void prepare(Broker broker, String... queues) throws Exception {
        try (XAConnection connection = broker.kind.xaFactory(broker.url).createXAConnection()) {
            XASession session = connection.createXASession();
            XAResource xa = session.getXAResource();
            xa.start(BRANCH, XAResource.TMNOFLAGS);
            for (String queue : queues) {
                session.createProducer(session.createQueue(queue)).send(session.createTextMessage(queue));
            }
            xa.end(BRANCH, XAResource.TMSUCCESS);
            xa.prepare(BRANCH);
        }
    }
}
