package assent.internal.libtx;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import java.nio.charset.StandardCharsets;

/** Converts texts for libtx, which takes UTF-8 that ends at the first zero byte. */
final class Utf8 {
    private Utf8() {}

    /** Refuses a text that would arrive changed. {@code what} names it in the error. */
    static byte[] encode(String what, String text) {
        if (text == null) {
            throw Errors.of(Code.INVALID, what + " is null");
        }
        if (text.indexOf('\0') >= 0 || !StandardCharsets.UTF_8.newEncoder().canEncode(text)) {
            throw Errors.of(Code.INVALID, what + " has a zero character or half of a surrogate pair; remove it");
        }
        return text.getBytes(StandardCharsets.UTF_8);
    }

    /** Puts "?" in place of what {@link #encode} refuses. Null stays null. */
    static byte[] encodeLossy(String text) {
        return text == null ? null : text.replace('\0', '?').getBytes(StandardCharsets.UTF_8);
    }

    static String decode(byte[] text) {
        return new String(text, StandardCharsets.UTF_8);
    }
}
