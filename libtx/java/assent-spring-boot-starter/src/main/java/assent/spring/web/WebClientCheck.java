package assent.spring.web;

import org.springframework.web.reactive.function.client.WebClient;

/** Keeps a WebClient from writing to a service beside a transaction. Only this class needs Spring WebFlux. */
final class WebClientCheck {
    private WebClientCheck() {}

    /** Adds the check as the first filter, which runs on the thread that subscribes, as with block(). */
    static void addTo(Object builder, AssentInterceptor interceptor) {
        ((WebClient.Builder) builder).filters(filters -> filters.addFirst((request, next) -> {
            interceptor.checkOtherClient("WebClient", request.method(), request.url(), request.attributes());
            return next.exchange(request);
        }));
    }
}
