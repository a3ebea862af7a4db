package assent.internal.patches;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Errors;
import assent.internal.rules.Facts;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Guards the use of a library's internal types and private names. It trusts a tested version, refuses a broken one,
 * and tries any other.
 */
public final class Patches {
    private static final Pattern VERSION = Pattern.compile("\\d{1,9}(\\.\\d{1,9})+");

    private final String artifact;
    private final Facts.Library facts;
    private final Trial trial;
    private volatile boolean isVerified; // A class loader has only one version of a library.

    /** Finds out whether an untested version has all that Assent needs. */
    @FunctionalInterface
    public interface Trial {
        /** Throws if something is missing, or behaves differently. */
        void run() throws Exception;
    }

    /** {@code artifact} is a key of {@link Facts#LIBRARIES}. */
    public Patches(String artifact, Trial trial) {
        this(artifact, Facts.LIBRARIES.get(artifact), trial);
    }

    /** Takes other facts than the shared ones. */
    public Patches(String artifact, Facts.Library facts, Trial trial) {
        this.artifact = artifact;
        this.facts = facts;
        this.trial = trial;
    }

    /** Returns whether {@link #verify} has succeeded. */
    public boolean isVerified() {
        return isVerified;
    }

    /**
     * Checks the library's version, before the first use of its internals.
     *
     * @param description has the version among other words. Without one, the library counts as untested
     * @throws AssentException if Assent cannot work with this version
     */
    public void verify(String description) {
        Matcher matcher = VERSION.matcher(String.valueOf(description));
        String version = matcher.find() ? matcher.group() : null;
        if (version != null && !facts.brokenBelow().isEmpty() && compare(version, facts.brokenBelow()) < 0) {
            throw refuse(version, facts.reason());
        }
        if (version == null || compare(version, facts.oldest()) < 0 || compare(version, facts.newest()) > 0) {
            try {
                trial.run();
            } catch (Exception | LinkageError e) {
                AssentException refusal = refuse(version == null ? "of an unknown version" : version, e.toString());
                refusal.addSuppressed(e);
                throw refusal;
            }
        }
        isVerified = true;
    }

    private AssentException refuse(String version, String reason) {
        String tested = facts.oldest().equals(facts.newest()) ? "" : facts.oldest() + " to ";
        return Errors.of(Code.REFUSED, "Assent cannot work with " + artifact + " " + version + ": " + reason
                + ". Use version " + tested + facts.newest() + ", or upgrade Assent");
    }

    /** Compares only as many numbers as the bound has, so that it stands for all versions that begin with it. */
    private static int compare(String version, String bound) {
        int[] bounds = parse(bound);
        return Arrays.compare(Arrays.copyOf(parse(version), bounds.length), bounds);
    }

    private static int[] parse(String version) {
        return Arrays.stream(version.split("\\.")).mapToInt(Integer::parseInt).toArray();
    }

    // For trials

    /** Throws unless the type has a public method of each name. */
    public static void requireMethods(Class<?> type, String... names) throws NoSuchMethodException {
        for (String name : names) {
            if (!hasMethod(type, name)) {
                throw new NoSuchMethodException(type.getName() + "." + name);
            }
        }
    }

    /** Throws with this message unless the library has behaved as expected. */
    public static void require(boolean holds, String message) {
        if (!holds) {
            throw new IllegalStateException(message);
        }
    }

    // For names that only some versions have. Without them, the caller must take a safe way or refuse.

    /** Returns whether the type has a public method of this name. */
    public static boolean hasMethod(Class<?> type, String name) {
        return Arrays.stream(type.getMethods()).anyMatch(method -> method.getName().equals(name));
    }

    /** Returns a private field that holds this kind of value, if the class has it, and its module allows that. */
    public static Optional<Field> findField(Class<?> type, String name, Class<?> kind) {
        return Arrays.stream(type.getDeclaredFields())
                .filter(field -> field.getName().equals(name) && kind.isAssignableFrom(field.getType()))
                .filter(Field::trySetAccessible)
                .findFirst();
    }

    /** Like {@link #findField}, for a protected method without parameters of a class that may be missing. */
    public static Optional<Method> findProtected(String className, String name) {
        try {
            return Optional.of(Class.forName(className).getDeclaredMethod(name)).filter(Method::trySetAccessible);
        } catch (ReflectiveOperationException e) {
            return Optional.empty();
        }
    }

    /** Like {@link #findField}, for a public method without parameters of a class that may be private. */
    public static Optional<Method> findGetter(Class<?> type, String name) {
        return Arrays.stream(type.getMethods())
                .filter(method -> method.getName().equals(name) && method.getParameterCount() == 0)
                .filter(Method::trySetAccessible)
                .findFirst();
    }
}
