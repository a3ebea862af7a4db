package assent.internal.rules;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.nio.charset.StandardCharsets;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;

/** Checks names as libtx does. The testing client has no libtx, and Spring's settings must fail at the start. */
public final class Names {
    private static final Pattern NAME = Pattern.compile("[\\w.-]{1," + Facts.MAX_NAME_BYTES + "}");
    private static final int MAX_CALLERS_BYTES = 511;

    private Names() {}

    /** Explains why every join with these callers would fail. */
    public static Optional<String> findBadCallers(Set<String> callers) {
        if (String.join(",", callers).length() > MAX_CALLERS_BYTES) {
            return Optional.of("the callers' names take more than " + MAX_CALLERS_BYTES + " bytes; list fewer");
        }
        return callers.stream()
                .filter(name -> !NAME.matcher(name).matches() && !callers.equals(Set.of("*")))
                .findFirst()
                .map(name -> "\"" + name + "\" is not the name of a key; list each by itself, as 1 to "
                        + Facts.MAX_NAME_BYTES + " of a-z A-Z 0-9 _ . -");
    }

    /** {@code what} is "resource" or "service". */
    public static void checkName(String what, String name) {
        if (!NAME.matcher(name).matches()) {
            throw Errors.of(Code.INVALID,
                    what + " \"" + name + "\": write 1 to " + Facts.MAX_NAME_BYTES + " of a-z A-Z 0-9 _ . -");
        }
    }

    public static void checkLockName(String name) {
        if (name.isEmpty() || name.getBytes(StandardCharsets.UTF_8).length > Facts.MAX_LOCK_NAME_BYTES
                || name.chars().anyMatch(Character::isISOControl)) {
            throw Errors.of(Code.INVALID, "lock \"" + name + "\": write 1 to " + Facts.MAX_LOCK_NAME_BYTES
                    + " bytes of UTF-8 without control characters");
        }
    }
}
