package assent.spring.web;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.Charset;
import org.springframework.core.ParameterizedTypeReference;
import org.springframework.core.ResolvableType;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpStatusCode;
import org.springframework.http.MediaType;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.HttpServerErrorException;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientResponseException;

/** A copy of a response without a yes vote. */
final class FailedResponse implements ClientHttpResponse {
    private static final int MAX_BODY_BYTES = 64 << 10;

    private final HttpStatusCode status;
    private final String text;
    private final HttpHeaders headers;
    private final byte[] body;

    private FailedResponse(ClientHttpResponse response) throws IOException {
        status = response.getStatusCode();
        text = response.getStatusText();
        headers = response.getHeaders();
        body = readBody(response);
    }

    /** Closes the response. */
    static FailedResponse read(ClientHttpResponse response) throws IOException {
        try (response) {
            return new FailedResponse(response);
        }
    }

    private static byte[] readBody(ClientHttpResponse response) {
        try {
            return response.getBody().readNBytes(MAX_BODY_BYTES);
        } catch (IOException e) {
            return new byte[0]; // The vote's error matters more.
        }
    }

    /** Returns an exception of the class that Spring has for the status. */
    RestClientResponseException toException(Exception cause) {
        String message = "status " + status.value() + ": " + cause.getMessage();
        MediaType type = headers.getContentType();
        Charset charset = type == null ? null : type.getCharset();
        RestClientResponseException error;
        if (status.is4xxClientError()) {
            error = HttpClientErrorException.create(message, status, text, headers, body, charset);
        } else if (status.is5xxServerError()) {
            error = HttpServerErrorException.create(message, status, text, headers, body, charset);
        } else {
            error = new RestClientResponseException(message, status, text, headers, body, charset);
        }
        error.setBodyConvertFunction(this::decode);
        error.initCause(cause);
        return error;
    }

    /** Decodes the body with the default converters, because an interceptor cannot see its client's. Sends nothing. */
    private Object decode(ResolvableType type) {
        return RestClient.builder()
                .requestFactory(new SimpleClientHttpRequestFactory()) // has no threads
                .requestInterceptor((request, content, execution) -> this)
                .build()
                .get()
                .exchange((request, response) -> response.bodyTo(ParameterizedTypeReference.forType(type.getType())));
    }

    @Override
    public HttpStatusCode getStatusCode() {
        return status;
    }

    @Override
    public String getStatusText() {
        return text;
    }

    @Override
    public HttpHeaders getHeaders() {
        return headers;
    }

    @Override
    public InputStream getBody() {
        return new ByteArrayInputStream(body);
    }

    @Override
    public void close() {}
}
