package assent;

import java.nio.file.FileSystems;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.StringJoiner;

/** The options of a client. A getter is empty if the option is not set and its default depends on the environment. */
public final class Options {
    private static final Duration SHORTEST = Duration.ofMillis(1);
    private static final Duration LONGEST = Duration.ofMillis(Integer.MAX_VALUE);

    // make generate: java_fields, from libtx/client/options.toml
    private final String coordinators;
    private final String applicationName;
    private final Duration connectTimeout;
    private final Duration sessionTimeout;
    private final Duration transactionTimeout;
    private final Duration commitTimeout;
    private final Path identity;
    private final Path keys;
    private final boolean insecure;
    private final Boolean parallelCommit;
    private final String outage;
    private final Boolean readOnlySelects;
    private final String tls;
    private final Path tlsCa;
    private final Path tlsCert;
    private final Path tlsKey;
    // end

    private Options(Builder builder) {
        // make generate: java_copies, from libtx/client/options.toml
        coordinators = builder.coordinators;
        applicationName = builder.applicationName;
        connectTimeout = builder.connectTimeout;
        sessionTimeout = builder.sessionTimeout;
        transactionTimeout = builder.transactionTimeout;
        commitTimeout = builder.commitTimeout;
        identity = builder.identity;
        keys = builder.keys;
        insecure = builder.insecure;
        parallelCommit = builder.parallelCommit;
        outage = builder.outage;
        readOnlySelects = builder.readOnlySelects;
        tls = builder.tls;
        tlsCa = builder.tlsCa;
        tlsCert = builder.tlsCert;
        tlsKey = builder.tlsKey;
        // end
    }

    /** Returns a builder in which every option has its default. */
    public static Builder builder() {
        return new Builder();
    }

    // make generate: java_getters, from libtx/client/options.toml

    /** See {@link Builder#coordinators}. */
    public Optional<String> coordinators() {
        return Optional.ofNullable(coordinators);
    }

    /** See {@link Builder#applicationName}. */
    public Optional<String> applicationName() {
        return Optional.ofNullable(applicationName);
    }

    /** See {@link Builder#connectTimeout}. */
    public Duration connectTimeout() {
        return connectTimeout != null ? connectTimeout : Duration.ofMillis(5000);
    }

    /** See {@link Builder#sessionTimeout}. */
    public Duration sessionTimeout() {
        return sessionTimeout != null ? sessionTimeout : Duration.ofMillis(30000);
    }

    /** See {@link Builder#transactionTimeout}. */
    public Duration transactionTimeout() {
        return transactionTimeout != null ? transactionTimeout : Duration.ofMillis(60000);
    }

    /** See {@link Builder#commitTimeout}. */
    public Duration commitTimeout() {
        return commitTimeout != null ? commitTimeout : Duration.ofMillis(30000);
    }

    /** See {@link Builder#identity}. */
    public Optional<Path> identity() {
        return Optional.ofNullable(identity);
    }

    /** See {@link Builder#keys}. */
    public Optional<Path> keys() {
        return Optional.ofNullable(keys);
    }

    /** See {@link Builder#insecure}. */
    public boolean insecure() {
        return insecure;
    }

    /** See {@link Builder#parallelCommit}. */
    public Optional<Boolean> parallelCommit() {
        return Optional.ofNullable(parallelCommit);
    }

    /** See {@link Builder#outage}. */
    public Optional<String> outage() {
        return Optional.ofNullable(outage);
    }

    /** See {@link Builder#readOnlySelects}. */
    public Optional<Boolean> readOnlySelects() {
        return Optional.ofNullable(readOnlySelects);
    }

    /** See {@link Builder#tls}. */
    public Optional<String> tls() {
        return Optional.ofNullable(tls);
    }

    /** See {@link Builder#tlsCa}. */
    public Optional<Path> tlsCa() {
        return Optional.ofNullable(tlsCa);
    }

    /** See {@link Builder#tlsCert}. */
    public Optional<Path> tlsCert() {
        return Optional.ofNullable(tlsCert);
    }

    /** See {@link Builder#tlsKey}. */
    public Optional<Path> tlsKey() {
        return Optional.ofNullable(tlsKey);
    }
    // end

    /** Lists the options that are set. It shows the names of the key files, and never their contents. */
    @Override
    public String toString() {
        StringJoiner text = new StringJoiner(", ", "Options[", "]");
        // make generate: java_descriptions, from libtx/client/options.toml
        describe(text, "coordinators", coordinators);
        describe(text, "applicationName", applicationName);
        describe(text, "connectTimeout", connectTimeout);
        describe(text, "sessionTimeout", sessionTimeout);
        describe(text, "transactionTimeout", transactionTimeout);
        describe(text, "commitTimeout", commitTimeout);
        describe(text, "identity", identity);
        describe(text, "keys", keys);
        describe(text, "insecure", insecure ? true : null);
        describe(text, "parallelCommit", parallelCommit);
        describe(text, "outage", outage);
        describe(text, "readOnlySelects", readOnlySelects);
        describe(text, "tls", tls);
        describe(text, "tlsCa", tlsCa);
        describe(text, "tlsCert", tlsCert);
        describe(text, "tlsKey", tlsKey);
        // end
        return text.toString();
    }

    private static void describe(StringJoiner text, String name, Object value) {
        if (value != null) {
            text.add(name + "=" + value);
        }
    }

    /**
     * Collects options. Null restores an option's default. A setter throws {@link IllegalArgumentException} for a
     * timeout below 1 ms or above 24 days, and for a path that is not in the default file system.
     */
    public static final class Builder {
        // make generate: java_builder_fields, from libtx/client/options.toml
        private String coordinators;
        private String applicationName;
        private Duration connectTimeout;
        private Duration sessionTimeout;
        private Duration transactionTimeout;
        private Duration commitTimeout;
        private Path identity;
        private Path keys;
        private boolean insecure;
        private Boolean parallelCommit;
        private String outage;
        private Boolean readOnlySelects;
        private String tls;
        private Path tlsCa;
        private Path tlsCert;
        private Path tlsKey;
        // end

        private Builder() {}

        // make generate: java_setters, from libtx/client/options.toml

        /**
         * The coordinators, as "tcp://host:port,…". Default: {@code $ASSENT_COORDINATORS}, else
         * tcp://127.0.0.1:7401.
         */
        public Builder coordinators(String value) {
            coordinators = value;
            return this;
        }

        /**
         * The name that txadmin shows: one line of UTF-8, at most 63 bytes. Default: the jar or main class's
         * name.
         */
        public Builder applicationName(String value) {
            applicationName = value;
            return this;
        }

        /**
         * The wait for a coordinator, before {@code UNREACHABLE}. Default: 5s.
         */
        public Builder connectTimeout(Duration value) {
            connectTimeout = checkTimeout("connectTimeout", value);
            return this;
        }

        /**
         * How long a silent program keeps its session. The coordinators' silence_timeout may roll back its
         * transactions sooner. Default: 30s.
         */
        public Builder sessionTimeout(Duration value) {
            sessionTimeout = checkTimeout("sessionTimeout", value);
            return this;
        }

        /**
         * The age at which an undecided transaction is rolled back. Default: 60s.
         */
        public Builder transactionTimeout(Duration value) {
            transactionTimeout = checkTimeout("transactionTimeout", value);
            return this;
        }

        /**
         * The wait for a commit's outcome, before {@code IN_DOUBT}. Default: 30s.
         */
        public Builder commitTimeout(Duration value) {
            commitTimeout = checkTimeout("commitTimeout", value);
            return this;
        }

        /**
         * The file with this program's key, from txadmin keygen. Default: {@code $ASSENT_IDENTITY}.
         */
        public Builder identity(Path value) {
            identity = checkPath("identity", value);
            return this;
        }

        /**
         * The file with the public keys of the trusted coordinators. Default: {@code $ASSENT_KEYS}, else
         * /etc/assent/keys.
         */
        public Builder keys(Path value) {
            keys = checkPath("keys", value);
            return this;
        }

        /**
         * No key and no encryption, for coordinators on this machine only. Default: {@code $ASSENT_INSECURE}.
         */
        public Builder insecure(boolean value) {
            insecure = value;
            return this;
        }

        /**
         * With {@code returnWhenLogged()}, a commit returns one round trip earlier; the C guide has the risks.
         * Default: {@code $ASSENT_PARALLEL_COMMIT}, else off.
         */
        public Builder parallelCommit(Boolean value) {
            parallelCommit = value;
            return this;
        }

        /**
         * After a connect timeout without an answer, calls that need a coordinator "wait", or "fail" at once.
         * Default: {@code $ASSENT_OUTAGE}, else wait.
         */
        public Builder outage(String value) {
            outage = value;
            return this;
        }

        /**
         * Declares that plain SELECTs write nothing in MariaDB or MySQL, not even through a view. Default:
         * {@code $ASSENT_READ_ONLY_SELECTS}, else off.
         */
        public Builder readOnlySelects(Boolean value) {
            readOnlySelects = value;
            return this;
        }

        /**
         * With an authority: "require" its certificates, or "prefer" them. Default: {@code $ASSENT_TLS}, else
         * require.
         */
        public Builder tls(String value) {
            tls = value;
            return this;
        }

        /**
         * The PEM file with the authorities that must vouch for the servers. Default: {@code $ASSENT_TLS_CA}.
         */
        public Builder tlsCa(Path value) {
            tlsCa = checkPath("tlsCa", value);
            return this;
        }

        /**
         * The PEM file with this program's certificate from such an authority. Default:
         * {@code $ASSENT_TLS_CERT}.
         */
        public Builder tlsCert(Path value) {
            tlsCert = checkPath("tlsCert", value);
            return this;
        }

        /**
         * The PEM file with the private key of that certificate. Default: {@code $ASSENT_TLS_KEY}.
         */
        public Builder tlsKey(Path value) {
            tlsKey = checkPath("tlsKey", value);
            return this;
        }
        // end

        /** Returns the options. Later changes of this builder do not affect them. */
        public Options build() {
            return new Options(this);
        }

        private static Duration checkTimeout(String name, Duration value) {
            if (value != null && (value.compareTo(SHORTEST) < 0 || value.compareTo(LONGEST) > 0)) {
                throw new IllegalArgumentException(
                        name + " is " + value + "; pass a time from 1 ms to 24 days, or null for the default");
            }
            return value;
        }

        private static Path checkPath(String name, Path value) {
            if (value != null && value.getFileSystem() != FileSystems.getDefault()) {
                throw new IllegalArgumentException(
                        name + " is " + value.toUri() + ", which is not an ordinary file; copy it to the disk");
            }
            return value;
        }
    }
}
