package assent.internal.core;

import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.backend.Value;
import assent.internal.backend.Value.Type;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.time.temporal.ChronoField;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.UUID;

/** Converts the arguments of a remote statement. */
final class Values {
    // Beyond it, send an exponent, because the digits could fill the memory.
    private static final int MAX_PLAIN_SCALE = 1000;

    // The databases keep microseconds.
    private static final DateTimeFormatter TIME = new DateTimeFormatterBuilder()
            .appendPattern("HH:mm:ss")
            .appendFraction(ChronoField.MICRO_OF_SECOND, 0, 6, true)
            .toFormatter(Locale.ROOT);
    private static final DateTimeFormatter TIMESTAMP =
            new DateTimeFormatterBuilder().appendPattern("uuuu-MM-dd ").append(TIME).toFormatter(Locale.ROOT);
    private static final DateTimeFormatter ZONED_TIME = withOffset(TIME);
    private static final DateTimeFormatter ZONED_TIMESTAMP = withOffset(TIMESTAMP);

    private Values() {}

    /** Converts the arguments. A null array counts as one null, because Java passes a single null that way. */
    static List<Value> encode(String resource, Object[] arguments) {
        List<Value> values = new ArrayList<>();
        for (Object argument : arguments != null ? arguments : new Object[1]) {
            try {
                values.add(encode(argument));
            } catch (IllegalArgumentException e) {
                throw Errors.on(resource, Code.INVALID,
                        resource + ": argument " + (values.size() + 1) + " " + e.getMessage());
            }
        }
        return values;
    }

    private static Value encode(Object value) {
        if (value == null) {
            return new Value(Type.TEXT, null);
        } else if (value instanceof byte[] bytes) {
            return new Value(Type.BYTES, bytes);
        } else if (value instanceof CharSequence || value instanceof Character || value instanceof UUID) {
            return text(Type.TEXT, value.toString());
        } else if (value instanceof Enum<?> constant) {
            return text(Type.TEXT, constant.name());
        } else if (value instanceof Boolean isTrue) { // Send 0 or 1, the only spelling that all databases accept.
            return text(Type.NUMBER, isTrue ? "1" : "0");
        } else if (value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte
                || value instanceof BigInteger) {
            return text(Type.NUMBER, value.toString());
        } else if (value instanceof BigDecimal decimal) {
            boolean isPlain = Math.abs((long) decimal.scale()) <= MAX_PLAIN_SCALE;
            return text(Type.NUMBER, isPlain ? decimal.toPlainString() : decimal.toString());
        } else if (value instanceof Double || value instanceof Float) {
            return text(Type.FLOAT, value.toString());
        }
        return encodeTime(value);
    }

    private static Value encodeTime(Object value) {
        if (value instanceof LocalDate date) {
            return text(Type.TEXT, date.toString());
        } else if (value instanceof LocalTime time) {
            return text(Type.TEXT, TIME.format(time));
        } else if (value instanceof LocalDateTime time) {
            return text(Type.TEXT, TIMESTAMP.format(time));
        } else if (value instanceof OffsetTime time) {
            return text(Type.ZONED_TIME, ZONED_TIME.format(time));
        } else if (value instanceof OffsetDateTime time) {
            return text(Type.ZONED_TIME, ZONED_TIMESTAMP.format(time));
        } else if (value instanceof ZonedDateTime time) {
            return encodeTime(time.toOffsetDateTime());
        } else if (value instanceof Instant time) {
            return encodeTime(time.atOffset(ZoneOffset.UTC));
        }
        throw new IllegalArgumentException("is a " + value.getClass().getName()
                + "; pass a string, a number, a boolean, a byte[], a UUID, an enum or a value of java.time");
    }

    private static Value text(Type type, String text) {
        if (text.codePoints().anyMatch(c -> c == 0 || Character.getType(c) == Character.SURROGATE)) {
            throw new IllegalArgumentException("has a NUL or half of a surrogate pair; pass binary data as a byte[]");
        }
        return new Value(type, text.getBytes(StandardCharsets.UTF_8));
    }

    private static DateTimeFormatter withOffset(DateTimeFormatter local) {
        return new DateTimeFormatterBuilder()
                .append(local)
                .appendOffset("+HH:MM:ss", "+00:00")
                .toFormatter(Locale.ROOT);
    }
}
