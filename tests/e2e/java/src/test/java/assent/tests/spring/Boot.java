package assent.tests.spring;

import org.springframework.boot.SpringBootVersion;
import org.springframework.util.ClassUtils;

/** Finds the classes that Spring Boot 4 has moved. */
public final class Boot {
    private Boot() {}

    /** The names are those in versions 3 and 4, below org.springframework.boot. */
    public static Class<?> choose(String boot3, String boot4) {
        String name = SpringBootVersion.getVersion().startsWith("3.") ? boot3 : boot4;
        return ClassUtils.resolveClassName("org.springframework.boot." + name, null);
    }
}
