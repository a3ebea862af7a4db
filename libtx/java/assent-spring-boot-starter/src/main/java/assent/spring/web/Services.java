package assent.spring.web;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the service that a URL belongs to. */
final class Services {
    private static final Map<String, String> DEFAULT_PORTS = Map.of("http", "80", "https", "443");

    /** Parses host and port, because URI.getHost() is null for a name with an underscore, as containers often have. */
    private static final Pattern AUTHORITY = Pattern.compile("(?:.*@)?(\\[.+]|[^:@]+)(?::(\\d+)?)?");

    private record Service(String name, String origin, List<String> path) {
        boolean covers(List<String> target) {
            return target.size() >= path.size() && target.subList(0, path.size()).equals(path);
        }
    }

    /** The longest path comes first. */
    private final List<Service> services;

    Services(Map<String, String> baseUrls) {
        services = baseUrls.entrySet().stream()
                .map(entry -> parse(entry.getKey(), entry.getValue()))
                .sorted(Comparator.comparing((Service service) -> -service.path().size()).thenComparing(Service::name))
                .toList();
    }

    /**
     * Removes the segments "." and ".." if they decide which service gets the request. Send the result, because
     * servers differ in how they read them.
     */
    URI resolve(URI url) {
        String origin = origin(url);
        if (services.stream().noneMatch(service -> service.origin().equals(origin) && !service.path().isEmpty())
                || !segments(url).contains("..")) {
            return url;
        }
        Deque<String> kept = new ArrayDeque<>();
        boolean endsInDots = false;
        for (String segment : url.getRawPath().substring(1).split("/", -1)) {
            String plain = segment.replaceAll("(?i)%2e", ".");
            endsInDots = plain.equals(".") || plain.equals("..");
            if (!endsInDots) {
                kept.addLast(segment);
            } else if (plain.equals("..")) {
                kept.pollLast();
            }
        }
        if (endsInDots) {
            kept.addLast("");
        }
        return URI.create(url.getScheme() + "://" + url.getRawAuthority() + "/" + String.join("/", kept)
                + (url.getRawQuery() == null ? "" : "?" + url.getRawQuery()));
    }

    /**
     * Returns the name of a resolved URL's service.
     *
     * @throws IllegalArgumentException if that depends on how a server reads the path, as with "..;x" or "%2F.."
     */
    Optional<String> find(URI url) {
        String origin = origin(url);
        for (Service service : services) {
            if (!service.origin().equals(origin)) {
                continue;
            }
            List<String> path = segments(url);
            if (path.contains("..") && !service.path().isEmpty()) {
                throw new IllegalArgumentException(service.name() + ": the path " + url.getRawPath()
                        + " may or may not lead to this service; remove its \"..\"");
            }
            if (service.covers(path)) {
                return Optional.of(service.name());
            }
        }
        return Optional.empty();
    }

    private static Service parse(String name, String baseUrl) {
        try {
            URI url = new URI(baseUrl);
            String origin = origin(url);
            if (origin != null && url.getQuery() == null && url.getFragment() == null
                    && !segments(url).contains("..")) {
                return new Service(name, origin, segments(url));
            }
        } catch (URISyntaxException e) {
            throw invalid(name); // The cause would quote the URL, which can contain a password.
        }
        throw invalid(name);
    }

    private static IllegalArgumentException invalid(String name) {
        return new IllegalArgumentException(
                name + ": the base URL is invalid; write it like http://stock:8000 or https://example.com/stock");
    }

    /** Returns the scheme, host and port in one spelling, or null if this is no URL of HTTP. */
    private static String origin(URI url) {
        if (url.getScheme() == null || url.getRawAuthority() == null) {
            return null;
        }
        String scheme = url.getScheme().toLowerCase(Locale.ROOT);
        Matcher authority = AUTHORITY.matcher(url.getRawAuthority().toLowerCase(Locale.ROOT));
        if (!DEFAULT_PORTS.containsKey(scheme) || !authority.matches()) {
            return null;
        }
        String port = authority.group(2) == null ? DEFAULT_PORTS.get(scheme) : authority.group(2);
        return scheme + "://" + authority.group(1) + ":" + port;
    }

    /** Splits the path as servlet containers do: they decode it, and ignore what follows a semicolon in a segment. */
    private static List<String> segments(URI url) {
        return Arrays.stream(url.getPath().split("[/\\\\]"))
                .map(segment -> segment.split(";", 2)[0])
                .filter(segment -> !segment.isEmpty() && !segment.equals("."))
                .toList();
    }
}
