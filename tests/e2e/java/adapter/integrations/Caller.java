package assent.adapter;

import assent.Assent;
import assent.spring.web.AssentInterceptor;
import java.net.URI;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.boot.http.client.ClientHttpRequestFactoryBuilder;
import org.springframework.boot.http.client.HttpClientSettings;
import org.springframework.boot.http.client.HttpRedirects;
import org.springframework.http.HttpMethod;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.web.client.NoOpResponseErrorHandler;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import tools.jackson.databind.JsonNode;

/** The caller of tests/e2e/calls: RestClient on the JDK's HttpClient, or RestTemplate on HttpURLConnection. */
@SuppressWarnings("removal") // RestTemplate
public final class Caller extends Spring {
    private static final HttpClientSettings SETTINGS =
            HttpClientSettings.defaults().withRedirects(HttpRedirects.DONT_FOLLOW);

    private final boolean usesTemplate;
    private RestClient client;
    private RestTemplate template;

    private Caller(Assent assent, Map<String, DataSource> banks, boolean usesTemplate) {
        super(assent, banks);
        this.usesTemplate = usesTemplate;
    }

    public static void main(String[] arguments) throws Exception {
        RulesAdapter.serve("pgjdbc", (assent, banks) -> new Caller(assent, banks, arguments[0].equals("template")));
    }

    @Override
    Map<String, Object> start(JsonNode setup) {
        Map<String, String> services = new HashMap<>();
        setup.get("services").forEachEntry((name, url) -> services.put(name, url.asString()));
        AssentInterceptor interceptor = new AssentInterceptor(assent, services);
        if (usesTemplate) {
            template = new RestTemplate(ClientHttpRequestFactoryBuilder.simple().build(SETTINGS));
            template.setErrorHandler(new NoOpResponseErrorHandler());
            template.getInterceptors().add(interceptor);
        } else {
            ClientHttpRequestFactory factory = ClientHttpRequestFactoryBuilder.jdk().build(SETTINGS);
            client = RestClient.builder().requestFactory(factory).requestInterceptor(interceptor)
                    .defaultStatusHandler(status -> true, (request, response) -> {}).build();
        }
        return Map.of();
    }

    @Override
    void runStep(JsonNode step, List<String> seen) {
        HttpMethod method = HttpMethod.valueOf(step.get(2).asString());
        URI url = URI.create(step.get(3).asString());
        Class<?> body = step.get(0).asString().equals("peek") ? Void.class : String.class;
        var response = usesTemplate
                ? template.exchange(url, method, null, body)
                : body == Void.class
                        ? client.method(method).uri(url).retrieve().toBodilessEntity()
                        : client.method(method).uri(url).retrieve().toEntity(body);
        seen.add(String.valueOf(response.getStatusCode().value()));
    }
}
