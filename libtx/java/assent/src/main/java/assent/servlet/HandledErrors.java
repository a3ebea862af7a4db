package assent.servlet;

import assent.internal.patches.Patches;
import jakarta.servlet.RequestDispatcher;
import jakarta.servlet.http.HttpServletResponse;
import java.lang.annotation.Annotation;
import java.util.Arrays;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;

/** Recognizes the exceptions that Spring MVC has turned into a response. This jar does not depend on Spring. */
final class HandledErrors {
    /** Spring sets the first attribute if the error handler writes the response, and the second for a view. */
    private static final Set<String> ATTRIBUTES =
            Set.of("org.springframework.web.servlet.DispatcherServlet.EXCEPTION", RequestDispatcher.ERROR_EXCEPTION);
    private static final String RESPONSE_STATUS = "org.springframework.web.bind.annotation.ResponseStatus";

    private HandledErrors() {}

    /** Returns whether this request attribute reports a handler's failure. */
    static boolean isFailure(String name, Throwable error) {
        return name != null && ATTRIBUTES.contains(name) && !isAnswer(error);
    }

    /** Recognizes an exception that is an answer, such as a redirect by ResponseStatusException or @ResponseStatus. */
    private static boolean isAnswer(Throwable error) {
        Stream<Annotation> annotations = Stream
                .<Class<?>>iterate(error.getClass(), c -> c != null, Class::getSuperclass)
                .flatMap(type -> Arrays.stream(type.getAnnotations()))
                .filter(annotation -> annotation.annotationType().getName().equals(RESPONSE_STATUS));
        Optional<Object> own = get(error, "getBody").flatMap(problem -> get(problem, "getStatus"));
        return Stream.concat(own.stream(), annotations.limit(1).flatMap(HandledErrors::listStatuses))
                .anyMatch(status -> status instanceof Integer code && code < HttpServletResponse.SC_BAD_REQUEST);
    }

    /** Returns the statuses of both aliases, of which one has the default 500. */
    private static Stream<Object> listStatuses(Annotation annotation) {
        return Stream.of("value", "code")
                .flatMap(name -> get(annotation, name).flatMap(status -> get(status, "value")).stream());
    }

    private static Optional<Object> get(Object target, String getter) {
        return Patches.findGetter(target.getClass(), getter).map(method -> {
            try {
                return method.invoke(target);
            } catch (ReflectiveOperationException e) {
                return null;
            }
        });
    }
}
