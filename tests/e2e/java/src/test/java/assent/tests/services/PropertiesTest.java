package assent.tests.services;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import assent.Assent;
import assent.spring.web.AssentInterceptor;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.context.annotation.ImportCandidates;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.boot.test.context.runner.WebApplicationContextRunner;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.util.ClassUtils;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Mono;
import reactor.core.scheduler.Schedulers;

/** The auto-configuration, and the manual. */
class PropertiesTest extends Scene {
    private static final String DONT_FOLLOW =
            "spring.http." + (SpringBootVersion.getVersion().startsWith("3.") ? "client" : "clients")
                    + ".redirects=dont-follow";
    private static final AutoConfigurations CONFIGURATIONS = AutoConfigurations.of(
            ImportCandidates.load(AutoConfiguration.class, null).getCandidates().stream()
                    .filter(name -> name.matches(
                            ".*\\.(Assent(Call|Join)?|(Imperative)?HttpClient|Rest(Client|Template)|WebClient)"
                                    + "AutoConfiguration"))
                    .map(name -> ClassUtils.resolveClassName(name, null))
                    .toArray(Class<?>[]::new));

    private final ApplicationContextRunner runner = new ApplicationContextRunner().withConfiguration(CONFIGURATIONS);

    @Test
    @SuppressWarnings("removal")
    void buildersCarryTheTransaction() {
        runner.withPropertyValues("assent.services.stock=" + url, DONT_FOLLOW).run(context -> {
            Assent assent = context.getBean(Assent.class);
            RestClient.Builder builder = context.getBean(RestClient.Builder.class);
            http = builder.baseUrl(url).build();
            orderAndFail(assent, () -> post("/reserve"));
            order(assent, () -> post("/reserve"));
            expectTransfers(1);

            RestTemplate template = ReflectionTestUtils.invokeMethod(context.getBean("restTemplateBuilder"), "build");
            ClientHttpRequestInterceptor interceptor = context.getBean(AssentInterceptor.class);
            assertThat(template.getInterceptors()).containsExactly(interceptor);

            serve((request, response) -> response.sendRedirect("/elsewhere"));
            assertThat(order(assent, () -> post("/handler")).getStatusCode().value()).isEqualTo(302);
            assertThat(order(assent, () -> template.getForEntity(url + "/handler", String.class))
                    .getStatusCode().value()).isEqualTo(302);
            expectTransfers(3);
        });
    }

    @Test
    void aWebClientWritesToNoServiceInATransaction() {
        runner.withPropertyValues("assent.services.stock=" + url, DONT_FOLLOW).run(context -> {
            Assent assent = context.getBean(Assent.class);
            WebClient web = context.getBean(WebClient.Builder.class).baseUrl(url).build();
            assertThatThrownBy(() -> order(assent, () -> catchThrowable(() -> send(web.post().uri("/reserve")))))
                    .hasStackTraceContaining("a request of WebClient would commit by itself");
            expectTransfers(0);

            assertThat(send(web.post().uri("/missing"))).isEqualTo(404);
            assertThat(order(assent, () -> send(web.get().uri("/missing")))).isEqualTo(404);
            assertThat(order(assent, () -> send(web.post().uri("/reserve").attributes(AssentInterceptor.outside()))))
                    .isEqualTo(200);
        });
    }

    @Test
    void strictCallsRefuseAWebClientsWriteOnAnotherThread() {
        runner.withPropertyValues("assent.services.stock=" + url, DONT_FOLLOW, "assent.strict-calls=true")
                .run(context -> {
                    WebClient web = context.getBean(WebClient.Builder.class).baseUrl(url).build();
                    Mono<?> later = web.post().uri("/reserve").retrieve().toBodilessEntity()
                            .subscribeOn(Schedulers.boundedElastic());
                    assertThatIllegalStateException()
                            .isThrownBy(() -> order(context.getBean(Assent.class), later::block))
                            .withMessageContaining("would commit by itself");
                    expectTransfers(0);

                    assertThat(send(web.get().uri("/missing"))).isEqualTo(404);
                    assertThat(send(web.post().uri(url + "-other"))).isEqualTo(404);
                    assertThat(send(web.post().uri("/reserve").attributes(AssentInterceptor.outside()))).isEqualTo(200);
                });
    }

    private static int send(WebClient.RequestHeadersSpec<?> request) {
        return request.exchangeToMono(response -> Mono.just(response.statusCode().value())).block();
    }

    @Test
    void refusesClientsThatFollowRedirects() {
        runner.withPropertyValues("assent.services.stock=" + url)
                .run(context -> assertThat(context).getFailure().rootCause().hasMessageContaining(DONT_FOLLOW));
    }

    @Test
    void strictCalls() {
        runner.withPropertyValues("assent.services.stock=" + url, DONT_FOLLOW, "assent.strict-calls=true")
                .run(context -> {
                    http = context.getBean(RestClient.Builder.class).baseUrl(url).build();
                    assertThatIllegalStateException().isThrownBy(() -> post("/reserve"));
                });
    }

    @Test
    void callingAndJoiningAreOffByDefault() {
        new WebApplicationContextRunner().withConfiguration(CONFIGURATIONS).run(context -> assertThat(context)
                .doesNotHaveBean(FilterRegistrationBean.class)
                .doesNotHaveBean(AssentInterceptor.class));
    }

    @Test
    void callersLimitTheFilter() {
        WebApplicationContextRunner joining = new WebApplicationContextRunner()
                .withConfiguration(CONFIGURATIONS)
                .withPropertyValues("assent.join.enabled=true");
        joining.withPropertyValues("assent.join.callers=somebody,else").run(context -> {
            stock.front = context.getBean(FilterRegistrationBean.class).getFilter();
            expectRefusal("/handler", 403, "callers");
        });
        joining.withPropertyValues("assent.join.callers=")
                .run(context -> assertThat(context).getFailure().hasMessageContaining("callers is empty"));
        for (String bad : List.of("shop billing", "\"shop\"", "shop,", "shop,*", "s".repeat(64))) {
            joining.withPropertyValues("assent.join.callers=" + bad).run(context -> assertThat(context).getFailure()
                    .hasMessageContaining("assent.join.callers: ").hasMessageContaining("is not the name of a key"));
        }
        joining.withPropertyValues("assent.join.callers=*").run(context -> assertThat(context).hasNotFailed());
    }

    @Test
    void manualShowsTestedCode() throws Exception {
        StringBuilder tested = new StringBuilder();
        for (String name : List.of("Stock", "CallerTest")) {
            tested.append(Files.readString(
                    Path.of("tests/e2e/java/src/test/java/assent/tests/services", name + ".java")));
        }
        List<MatchResult> blocks = Pattern.compile("(?s)```java\n(.*?)```")
                .matcher(Files.readString(Path.of("docs/guide/services.md")))
                .results()
                .toList();
        assertThat(blocks).isNotEmpty().allSatisfy(block ->
                assertThat(tested.toString()).containsIgnoringWhitespaces(block.group(1)));
    }
}
