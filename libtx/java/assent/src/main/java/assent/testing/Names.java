package assent.testing;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.rules.Facts;
import java.nio.charset.StandardCharsets;
import java.util.regex.Pattern;

/** Repeats libtx's checks of names, which are out of reach without the native library. */
final class Names {
    private static final Pattern NAME = Pattern.compile("[\\w.-]{1," + Facts.MAX_NAME_BYTES + "}");

    private Names() {}

    /** {@code what} is "resource" or "service". */
    static void checkName(String what, String name) {
        if (!NAME.matcher(name).matches()) {
            throw Errors.of(Code.INVALID,
                    what + " \"" + name + "\": write 1 to " + Facts.MAX_NAME_BYTES + " of a-z A-Z 0-9 _ . -");
        }
    }

    static void checkLockName(String name) {
        if (name.isEmpty() || name.getBytes(StandardCharsets.UTF_8).length > Facts.MAX_LOCK_NAME_BYTES
                || name.chars().anyMatch(Character::isISOControl)) {
            throw Errors.of(Code.INVALID, "lock \"" + name + "\": write 1 to " + Facts.MAX_LOCK_NAME_BYTES
                    + " bytes of UTF-8 without control characters");
        }
    }
}
