# shellcheck shell=bash
# Builds the jars and the programs that use them, for the tests and the benchmark. Run it from the repository's root.
# Nothing of Assent goes into the user's Maven repository. Maven starts slowly, so it runs only if its inputs have changed.

# These programs end before the optimizing compiler would pay off.
quick_jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
java_build=$PWD/build/test/java
class_path_goal=org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath

maven() {
    MAVEN_OPTS="${quick_jvm[*]} -Djansi.noreset=true ${MAVEN_OPTS:-}" mvn --batch-mode -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "$@"
}

# is_current FILE INPUT… succeeds if the file is newer than everything in and below the inputs.
is_current() {
    [ -e "$1" ] && [ -z "$(find "${@:2}" -newer "$1" -print -quit)" ]
}

# build_jars VARIANT sets assent_jar and starter_jar.
# shellcheck disable=SC2034
build_jars() {
    local output=$PWD/build/$1/java
    make --no-print-directory --silent -j"$(nproc)" V="$1" jar-files || return
    if ! is_current "$output/built" libtx/java "$output/native"; then
        rm -f "$output"/*/*.jar "$output/built"
        touch "$output/begun"
        maven --file libtx/java -Dassent.variant="$1" --activate-profiles '!documentation' -Dmaven.compiler.failOnWarning package &&
            mv "$output/begun" "$output/built" || return
    fi
    assent_jar=$(echo "$output"/assent/*.jar)
    starter_jar=$(echo "$output"/assent-spring-boot-starter/*.jar)
}

# dependencies FOLDER PROFILE prints the class path of the folder's pom.xml.
dependencies() {
    local file=$java_build/${1//\//-}-$2.classpath
    is_current "$file" "$1/pom.xml" ||
        maven --file "$1" --activate-profiles "$2" -Dmdep.outputFile="$file" -Dmdep.regenerateFile \
            "$class_path_goal" >&2 || return
    cat "$file"
}

# libraries NAME… prints a class path with only these of the tests' libraries.
libraries() {
    local names=$*
    dependencies tests/e2e/java boot4 | tr : '\n' | grep -E "/(${names// /|})-[0-9][^/]*$" | paste -sd :
}

# compile OUTPUT CLASS_PATH ARGUMENT… compiles into an empty folder. The warnings that are left out are about the class
# files and manifests of other projects.
compile() {
    rm -rf "$1" && mkdir -p "$1" &&
        javac "${quick_jvm[@]/#/-J}" --release 25 -g -parameters -proc:none \
            -Xlint:all,-classfile,-path -Werror -d "$1" -classpath "$2" "${@:3}"
}

# build_brokers exports BROKERS_CLASS_PATH, with which jms/brokers/Launcher.java runs Artemis or ActiveMQ Classic.
build_brokers() {
    local classes=$java_build/brokers libraries
    libraries=$(dependencies tests/e2e/java/jms brokers) || return
    is_current "$classes/assent/brokers/Launcher.class" tests/e2e/java/jms/{brokers,pom.xml} ||
        compile "$classes" "$libraries" tests/e2e/java/jms/brokers/*.java || return
    export BROKERS_CLASS_PATH=$classes:$PWD/tests/e2e/java/src/test/resources:$libraries
}
