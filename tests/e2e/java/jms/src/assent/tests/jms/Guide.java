package assent.tests.jms;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.EnumMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Takes settings from the text of the guide, so that the tests run what it shows. */
final class Guide {
    private static final String ARTEMIS = """
            <configuration xmlns="urn:activemq">
              <core xmlns="urn:activemq:core">
                <security-enabled>false</security-enabled>
                <jmx-management-enabled>false</jmx-management-enabled>
                <journal-type>NIO</journal-type>
                <journal-file-size>1048576</journal-file-size>
                <max-disk-usage>-1</max-disk-usage>
                <acceptors><acceptor name="clients">%s</acceptor></acceptors>
                %s
              </core>
            </configuration>""";

    private static final String CLASSIC = """
            <beans xmlns="http://www.springframework.org/schema/beans"
                   xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
                   xsi:schemaLocation="http://www.springframework.org/schema/beans
                       http://www.springframework.org/schema/beans/spring-beans.xsd
                       http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
              %s
            </beans>""";

    private static final Map<Kind, Broker> SHARED = new EnumMap<>(Kind.class);

    private Guide() {}

    /** Returns the blocks in the guide's section "Queues". */
    static List<String> listBlocks(String language) throws IOException {
        String section = Stream.of(Files.readString(Path.of("docs/guide/java.md")).split("\n## "))
                .filter(text -> text.startsWith("Queues\n")).findFirst().orElseThrow();
        return Pattern.compile("(?s)```" + language + "\n(.*?)```")
                .matcher(section)
                .results().map(block -> block.group(1)).toList();
    }

    static String findBlock(String language, String text) throws IOException {
        List<String> found = listBlocks(language).stream().filter(block -> block.contains(text)).toList();
        assertThat(found).as("the guide's blocks with " + text).hasSize(1);
        return found.get(0);
    }

    static String readSettings(Kind kind) throws IOException {
        return findBlock("xml", kind.choose("<address-settings>", "<destinations>"));
    }

    /** Returns a broker with the guide's settings, which the tests share. It ends with this JVM. */
    static Broker broker(Kind kind) throws IOException {
        if (!SHARED.containsKey(kind)) {
            SHARED.put(kind, start(new Broker(kind), readSettings(kind)));
        }
        return SHARED.get(kind);
    }

    /** Starts a broker, or starts it again. The settings have the form of the guide's. */
    static Broker start(Broker broker, String settings) throws IOException {
        String xml;
        if (broker.kind == Kind.ARTEMIS) {
            xml = ARTEMIS.formatted(broker.address(), settings);
        } else {
            xml = CLASSIC.formatted(settings
                    .replace("<broker ", "<broker useJmx='false' start='false' dataDirectory='" + broker.folder + "' ")
                    .replace("</broker>", "<transportConnectors><transportConnector uri='" + broker.address()
                            + "'/></transportConnectors></broker>"));
            String url = findBlock("properties", "broker-url").replaceAll("[\\s\\\\]", "");
            broker.url = broker.address() + url.substring(url.indexOf('?'));
        }
        Path file = Files.writeString(broker.folder.resolve("broker.xml"), xml);
        broker.jvm = new Jvm(System.getenv("BROKERS_CLASS_PATH"), Map.of(), List.of(
                "-Dartemis.instance=" + broker.folder, "assent.brokers.FromXml",
                broker.kind.choose("artemis", "classic"), "" + file));
        broker.jvm.await("broker ready");
        return broker;
    }
}
