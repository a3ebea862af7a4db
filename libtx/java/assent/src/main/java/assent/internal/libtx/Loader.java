package assent.internal.libtx;

import assent.AssentException;
import assent.AssentException.Code;
import assent.internal.backend.Blame;
import assent.internal.backend.Errors;
import java.io.File;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.locks.ReentrantLock;

/** Loads the native library from the jar. Each class loader gets its own copy, as the JVM demands. */
final class Loader {
    private static final String ALTERNATIVE =
            "For development and tests, use assent.testing.TestingAssent, which is pure Java";
    private static final String DIRECTORY_REMEDY = "Set -Djava.io.tmpdir to a directory that is writable and not "
            + "mounted noexec, such as an emptyDir volume in Kubernetes";

    private static final ReentrantLock LOCK = new ReentrantLock();
    private static boolean isLoaded;

    private Loader() {}

    /** Does nothing after a success, and tries again after a failure. */
    static void load() {
        LOCK.lock();
        try {
            if (!isLoaded) {
                extractAndLoad(findPlatform());
                isLoaded = true;
            }
        } finally {
            LOCK.unlock();
        }
    }

    private static String findPlatform() {
        String system = System.getProperty("os.name");
        String processor = System.getProperty("os.arch");
        if (!"Linux".equals(system) || !"amd64".equals(processor) && !"aarch64".equals(processor)) {
            throw Errors.of(Code.REFUSED, "Assent's native library runs on Linux with x86-64 or arm64, and this is "
                    + system + " with " + processor + ". Build and run the program in such a container. "
                    + ALTERNATIVE);
        }
        // Choose by the C library too, because the system may load a build for another one, which then crashes.
        return ("amd64".equals(processor) ? "linux-x86_64" : "linux-aarch64") + (usesMusl() ? "-musl" : "");
    }

    private static boolean usesMusl() {
        try (InputStream maps = new FileInputStream("/proc/self/maps")) {
            return new String(maps.readAllBytes(), StandardCharsets.ISO_8859_1).contains("/ld-musl-");
        } catch (IOException e) {
            return false; // Assume glibc. If that is wrong, loading the library shows it.
        }
    }

    @SuppressWarnings("restricted") // The program permits this with --enable-native-access.
    private static void extractAndLoad(String platform) {
        Path directory = Path.of(System.getProperty("java.io.tmpdir")).toAbsolutePath();
        File copy = null;
        try (InputStream library = Loader.class.getResourceAsStream(platform + "/libassent.so")) {
            if (library == null) {
                throw Errors.of(Code.REFUSED, "Assent's jar has no native library for " + platform
                        + ", because it was built on another platform. Run \"mvn -f libtx/java install\" on a system "
                        + "like this one, for example in the build of your image. " + ALTERNATIVE);
            }
            copy = Files.createTempFile(directory, "libassent", ".so").toFile(); // Only its owner has access.
            try (OutputStream out = new FileOutputStream(copy)) {
                library.transferTo(out);
            }
            System.load(copy.getPath());
        } catch (IOException e) {
            throw fail("cannot copy Assent's native library to " + directory + ": " + e + ". " + DIRECTORY_REMEDY, e);
        } catch (UnsatisfiedLinkError e) {
            boolean isNoexec = copy.setExecutable(true) && !copy.canExecute();
            throw fail("cannot load Assent's native library from " + directory + ": " + e.getMessage() + ". "
                    + (isNoexec ? DIRECTORY_REMEDY : "Build the jar on a system that is no newer than this one"), e);
        } finally {
            if (copy != null && !copy.delete()) {
                copy.deleteOnExit();
            }
        }
    }

    private static AssentException fail(String message, Throwable cause) {
        return new AssentException(Code.IO, message, Blame.NONE, "", cause);
    }
}
