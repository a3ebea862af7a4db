package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatIOException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import assent.Assent;
import assent.Call;
import assent.spring.web.AssentInterceptor;
import java.io.IOException;
import java.net.URI;
import java.util.Arrays;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.http.HttpMethod;
import org.springframework.http.HttpRequest;
import org.springframework.mock.http.client.MockClientHttpRequest;

/** Which requests get a context. None leaves the process. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class MatchingTest {
    private final Assent assent = Assent.open();
    private final AssentInterceptor interceptor = new AssentInterceptor(assent, Map.of("stock", "http://stock",
            "a", "https://gate/a/", "b", "https://gate/a/b", "c", "http://my_app:81", "d", "http://[2001:db8::1]"));
    private HttpRequest sent;

    @BeforeEach
    void begin() throws Exception {
        assent.userTransaction().begin();
    }

    @AfterEach
    void end() throws Exception {
        if (assent.findTransaction().isPresent()) {
            assent.userTransaction().rollback();
        }
    }

    @AfterAll
    void close() {
        assent.close();
    }

    @ParameterizedTest
    @CsvSource({"http://stock, stock", "HTTP://STOCK:80/x?y, stock", "http://user@stock/x/../y, stock",
        "https://gate/a, a", "https://gate/a/bc, a", "https://gate//./%61;v=1/x, a", "https://gate:443/a/b/c, b",
        "http://my_app:81/, c", "http://[2001:db8::1]:80/, d"})
    void findsTheService(String url, String service) {
        assertThatIOException().isThrownBy(() -> send(url)).withMessage("with a context");
        assertThatThrownBy(assent.userTransaction()::commit).hasMessageContaining("service " + service + ": ");
    }

    @ParameterizedTest
    @ValueSource(strings = {"http://stock.test/", "http://stock@other.test/", "http://stock:80@other.test/",
        "http://stock:8000/", "https://stock/", "https://gate/ab", "https://gate/?/a", "http://my_app/", "/a"})
    void leavesOtherRequestsAlone(String url) throws Exception {
        assertThatIOException().isThrownBy(() -> send(url)).withMessage("without a context");
        assent.userTransaction().commit();
    }

    @ParameterizedTest
    @CsvSource({"/a/../c, /c, false", "/c/../a?x=%20, /a?x=%20, true", "/a/%2e%2E/c/., /c/, false",
        "/../a/b%20c/d/.., /a/b%20c/, true"})
    void sendsTheResolvedPath(String path, String resolved, boolean isCall) {
        assertThatIOException().isThrownBy(() -> send("https://gate" + path))
                .withMessage(isCall ? "with a context" : "without a context");
        assertThat(sent.getURI()).hasToString("https://gate" + resolved);
    }

    @Test
    void dropsACopiedContextButKeepsOneOfTheProgram() {
        assertThatIOException().isThrownBy(() -> send("http://other.test/",
                assent.transaction().call("other").context())).withMessage("with a context");
        assertThatIOException().isThrownBy(() -> send("http://stock"));
        String copy = sent.getHeaders().getFirst(Call.CONTEXT_HEADER);
        assertThatIOException().isThrownBy(() -> send("http://other.test/", copy)).withMessage("without a context");
    }

    @ParameterizedTest
    @ValueSource(strings = {"/a/..;x/c", "/a/x%2F..%2F..%2Fc"})
    void refusesAnAmbiguousPath(String path) {
        assertThatIllegalArgumentException().isThrownBy(() -> send("https://gate" + path)).withMessageContaining("..");
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "stock", "stock:80", "ftp://stock", "http://", "http://stock?x=1", "http://stock:x",
        "http://stock/a/.."})
    void refusesAnInvalidBaseUrl(String url) {
        assertThatIllegalArgumentException()
                .isThrownBy(() -> new AssentInterceptor(assent, Map.of("stock", url)))
                .withMessageStartingWith("stock: the base URL is invalid");
    }

    private void send(String url, String... contexts) throws IOException {
        MockClientHttpRequest original = new MockClientHttpRequest(HttpMethod.POST, URI.create(url));
        original.getHeaders().add("Kept", "1");
        Arrays.stream(contexts).forEach(context -> original.getHeaders().add(Call.CONTEXT_HEADER, context));
        interceptor.intercept(original, new byte[0], (request, body) -> {
            sent = request;
            assertThat(request.getHeaders().get("Kept")).containsExactly("1");
            boolean hasContext = request.getHeaders().get(Call.CONTEXT_HEADER) != null;
            if (contexts.length == 0) {
                assertThat(original.getHeaders().getFirst(Call.CONTEXT_HEADER))
                        .isEqualTo(hasContext ? "repeated" : null);
            }
            throw new IOException(hasContext ? "with a context" : "without a context");
        });
    }
}
