/* test_install: checks the files that `make install` installs, and builds programs against them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/kits/banks_kit.h"

static char root[2 * WORLD_PATH_SIZE], source[WORLD_PATH_SIZE], variant[64];

/* Runs a shell command that must succeed. Returns its output, which the caller frees. */
static char *shell(const char *format, ...) __attribute__((format(printf, 1, 2)));

static char *shell(const char *format, ...)
{
    char command[4 * WORLD_PATH_SIZE];
    struct world_output o;
    va_list args;

    va_start(args, format);
    vsnprintf(command, sizeof command, format, args);
    va_end(args);
    o = world_run(kit.world, WORLD_ARGS("/bin/sh", "-c", command));
    if (o.code != 0)
        fail_msg("%s: exit code %d: %s%s", command, o.code, o.text, o.error);
    free(o.error);
    return o.text;
}

/* Derives `source` and `variant` from the build directory, <source>/build/<variant>. */
static void find_source(void)
{
    char *slash;

    world_program(kit.world, "txcoordd", source);
    *strrchr(source, '/') = 0;
    slash = strrchr(source, '/');
    snprintf(variant, sizeof variant, "%s", slash + 1);
    *slash = 0;
    slash = strrchr(source, '/');
    *slash = 0;
}

FIXTURE(open_group)
{
    struct world_options options = {.name = "install", .fail = kit_fail};

    kit.world = world_new(&options);
    find_source();
    snprintf(root, sizeof root, "%s/root", world_dir(kit.world));
    free(shell("umask 000; make -s -C %s V=%s DESTDIR=%s PREFIX=/usr install", source, variant, root));
    free(shell("make -s -C %s V=%s PREFIX=%s/own install", source, variant, root));
}

SUITE(.open = open_group);

/* open_group() has installed with the umask 000. */
TEST(test_only_the_owner_may_write)
{
    char *writable = shell("find %s/usr ! -type l -perm /022", root);

    assert_string_equal(writable, "");
    free(writable);
}

TEST(test_files)
{
    static const char *const files[] = {
        "usr/sbin/txcoordd",
        "usr/sbin/txagentd",
        "usr/bin/txadmin",
        "usr/include/libtx.h",
        "usr/include/libtx_pg.h",
        "usr/include/libtx_mariadb.h",
        "usr/share/assent/sql/setup-mysql.sql",
        "usr/share/assent/sql/in-doubt-mysql.sql",
        "usr/include/libtx_journal.h",
        "usr/include/libtx_participant.h",
        "usr/lib/libtx.so",
        "usr/lib/libtx.so.0",
        "usr/lib/libtx.a",
        "usr/lib/pkgconfig/libtx.pc",
        "usr/lib/libtx-core.so",
        "usr/lib/libtx-core.so.0",
        "usr/lib/libtx-core.a",
        "usr/lib/pkgconfig/libtx-core.pc",
        "usr/share/man/man3/libtx.3",
        "usr/share/man/man3/libtx_journal.3",
        "usr/share/man/man3/libtx_participant.3",
        "usr/share/man/man8/txcoordd.8",
        "usr/lib/systemd/system/txcoordd.service",
        "usr/lib/systemd/system/txagentd.service",
        "usr/share/doc/assent/operations/install.md",
        "usr/share/assent/examples/txcoordd.conf",
        "usr/share/assent/examples/txagentd.conf",
        "usr/lib/sysusers.d/assent.conf",
    };
    char path[3 * WORLD_PATH_SIZE];

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        snprintf(path, sizeof path, "%s/%s", root, files[i]);
        if (access(path, R_OK) != 0)
            fail_msg("%s is not installed", files[i]);
    }
}

TEST(test_man_pages_name_installed_files)
{
    free(shell("cd %s && ! grep -r /usr/local usr/share/man && "
               "paths=$(sed 's/[\\]-/-/g; s/[\\]://g' usr/share/man/*/* | grep -oE 'usr/share/[a-z/._-]+') && "
               "ls -dL $paths",
               root));
}

/* No file may be left, even if the path contains a space. */
TEST(test_uninstall)
{
    char *left;

    free(shell("make -s -C %s V=%s DESTDIR='%s/a b' PREFIX=/usr install", source, variant, root));
    free(
        shell("test -x '%s/a b/usr/sbin/txcoordd' && test -r '%s/a b/usr/share/man/man3/libtx.3'", root, root));
    free(shell("make -s -C %s V=%s DESTDIR='%s/a b' PREFIX=/usr uninstall", source, variant, root));
    left = shell("find '%s/a b' ! -type d", root);
    assert_string_equal(left, "");
    free(left);
}

/* Both forms of the library export exactly the functions of these headers. The archive's private names have a
 * suffix, and so have the functions that take a client's options (test_options). */
static void assert_exports(const char *library, const char *headers)
{
    char *declared = shell("cd %s/usr/include && sed -n 's/^TX_API [^(]*[ *]\\(\\w*\\)(.*/\\1/p' %s | "
                           "grep -vxE 'tx_client_(new|open|open_2)' | sort -u",
                           root, headers);
    char *shared = shell("nm -D --defined-only --without-symbol-versions %s/usr/lib/%s.so | awk '$2 != \"A\" "
                         "&& !/_options_[0-9]+$/ "
                         "{print $3}' | sort -u",
                         root, library);
    char *archive = shell("nm -g --defined-only %s/usr/lib/%s.a | awk 'NF == 3 && "
                          "!/([.]libtx|_options_[0-9]+)$/ {print $3}' | sort -u",
                          root, library);

    assert_non_null(strstr(declared, "txn_commit\n"));
    assert_string_equal(shared, declared);
    assert_string_equal(archive, declared);
    free(declared);
    free(shared);
    free(archive);
}

TEST(test_exported_symbols)
{
    assert_exports("libtx", "libtx*.h");
    assert_exports("libtx-core", "libtx.h libtx_call.h libtx_lock.h libtx_step.h");
}

/* With the flags of Ubuntu and Fedora. To save time, each member of this archive has only a few files. */
TEST(test_archive_with_link_time_optimization)
{
    free(shell("b=%s/lto; u=$b/libtx/shared/util; make -s -C %s V=release B=$b CLIENT=\"$u/err.o $u/utf8.o\""
               " EMBED=$u/json.o CFLAGS='-g -flto=auto -ffat-lto-objects' WERROR= $b/libtx.a",
               root, source));
    free(shell("cd %s/lto && echo 'int err_set = 1; int main(void) { return !tx_strerror(0); }' >app.c &&"
               " cc -include ../usr/include/libtx.h -o app app.c libtx.a && ./app",
               root));
}

TEST(test_pkg_config)
{
    char *version = shell("PKG_CONFIG_PATH=%s/own/lib/pkgconfig pkg-config --modversion libtx", root);

    assert_string_equal(version, TX_VERSION "\n");
    free(version);
}

/* The flags that the C guide gives for static linking. */
#define STATIC_FLAGS "-l:libtx.a -Wl,--as-needed $(pkg-config --static --cflags --libs libtx)"

static void compile_in(const char *folder, const char *name, const char *output, const char *flags)
{
    const char *sanitizer = strcmp(variant, "asan") == 0 ? "-fsanitize=address,undefined" : "";

    free(shell("export PKG_CONFIG_PATH=%s/own/lib/pkgconfig; cd %s && cc -Wall -Werror %s -o %s %s/%s/%s.c %s",
               root, root, sanitizer, output, source, folder, name, flags));
}

static void compile(const char *example, const char *output, const char *flags)
{
    compile_in("examples", example, output, flags);
}

/* Links each example both dynamically and statically. */
TEST(test_an_example_is_built_against_it)
{
    static const char *const examples[] = {"transfer", "order", "service"};

    for (size_t i = 0; i < sizeof examples / sizeof *examples; i++) {
        compile(examples[i], "shared", "-D_GNU_SOURCE $(pkg-config --cflags --libs libtx)");
        compile(examples[i], "static", "-D_GNU_SOURCE " STATIC_FLAGS);
    }
    free(shell("LD_LIBRARY_PATH=%s/own/lib ldd %s/shared | grep %s/own/lib/libtx.so.0", root, root, root));
    free(shell("! ldd %s/static | grep libtx", root));
}

/* LD_BIND_NOW exposes missing symbols at the start. The program then finds no database, and fails with `says`.
 */
static void assert_runs(const char *program, const char *says)
{
    free(shell(
        "LD_BIND_NOW=1 LD_LIBRARY_PATH=%s/own/lib %s/%s host=%s >%s/said; test $? = 1 && grep '%s' %s/said",
        root, root, program, root, root, says, root));
}

/* Builds `example` in a CMake project that ends with these lines. Returns CMake's exit status. */
static int build_with_cmake(const char *prefix, const char *example, const char *lines)
{
    const char *sanitizer = strcmp(variant, "asan") == 0 ? "-fsanitize=address,undefined" : "";
    char *status =
        shell("cd %s && rm -rf project && mkdir project && cd project && cp %s/%s main.c && "
              "{ echo 'cmake_minimum_required(VERSION 3.25)'; %s; } >CMakeLists.txt && "
              "{ CFLAGS='%s' cmake -B . -DCMAKE_PREFIX_PATH='%s/%s' && cmake --build .; } >&2; echo $?",
              root, source, example, lines, sanitizer, root, prefix);
    int code = atoi(status);

    free(status);
    return code;
}

#define PROJECT(arguments, target)                                                   \
    "printf '%s\\n' 'project(app C)' 'find_package(Assent " arguments " REQUIRED)' " \
    "'add_executable(app main.c)' 'target_link_libraries(app Assent::" target ")'"

/* The guide's project runs without its first line, because Debian's older CMake must find the package too. */
TEST(test_cmake_finds_the_package)
{
    const char *without_libpq = "tests/e2e/packaging/packages/remote_commit.c";
    char guide[2 * WORLD_PATH_SIZE];

    snprintf(guide, sizeof guide, "sed -n '/^```cmake/,/^```$/p' %s/docs/guide/c.md | sed '1,2d; $d'", source);
    assert_int_equal(build_with_cmake("own", "examples/transfer.c", guide), 0);
    assert_runs("project/bank", "connection to server");
    assert_int_equal(build_with_cmake("own", without_libpq, PROJECT("COMPONENTS libtx-core", "libtx-core")), 0);
    free(shell("! ldd %s/project/app | grep libpq", root));
    assert_int_not_equal(build_with_cmake("own", without_libpq, PROJECT("99", "libtx")), 0);
    assert_int_not_equal(build_with_cmake("own", without_libpq, PROJECT("COMPONENTS other", "libtx")), 0);
}

TEST(test_cmake_finds_a_moved_package_in_debians_layout)
{
    free(shell("cd %s && cp -a own 'moved away' && cd 'moved away/lib' && arch=$(cc -print-multiarch) && "
               "mkdir -p \"./$arch\" && { [ -z \"$arch\" ] || mv libtx* cmake \"$arch\"; }",
               root));
    assert_int_equal(
        build_with_cmake("moved away", "examples/transfer.c", PROJECT(TX_VERSION " EXACT", "libtx")), 0);
    free(shell("ldd %s/project/app | grep 'moved away'", root));
}

/* A program that uses only PostgreSQL needs libmariadb neither to link nor to run. */
TEST(test_without_libmariadb)
{
    compile("transfer", "shared", "$(pkg-config --cflags --libs libtx)");
    free(shell("! LD_LIBRARY_PATH=%s/own/lib ldd %s/shared | grep mariadb", root, root));
    free(shell("! pkg-config --static --libs %s/own/lib/pkgconfig/libtx.pc | grep mariadb", root));
    assert_runs("shared", "connection to server");
}

/* The program also defines a name that both members of the archive use privately. */
TEST(test_only_a_participant_links_the_agent)
{
    compile("transfer", "client", STATIC_FLAGS);
    free(shell("! nm %s/client | grep -E 'agent_open|uv_run|cJSON'", root));
    assert_runs("client", "connection to server");
    compile("service", "service", "-D_GNU_SOURCE " STATIC_FLAGS " -xc - <<END\nint err_set = 1;\nEND\n");
    free(shell("nm %s/service | grep agent_open", root));
}

TEST(test_with_libmariadb)
{
    compile("mariadb", "with", "$(pkg-config --cflags --libs libtx libmariadb)");
    compile("mariadb", "with_static", STATIC_FLAGS " $(pkg-config --cflags --libs libmariadb)");
    free(shell("LD_LIBRARY_PATH=%s/own/lib ldd %s/with | grep libmariadb", root, root));
    assert_runs("with", "usage");
    assert_runs("with_static", "usage");
}

TEST(test_core_needs_only_libc_openssl_and_libsodium)
{
    /* Left out: parts of the C library, and the sanitizers of some test builds. */
    char *needed = shell("readelf -d %s/usr/lib/libtx-core.so.0 | sed -n 's/.*NEEDED.*\\[\\([^.]*\\).*/\\1/p' |"
                         " grep -vE '^(ld-|lib(pthread|[a-z]*san)$)' | sort",
                         root);

    assert_string_equal(needed, "libc\nlibcrypto\nlibsodium\nlibssl\n");
    free(needed);
    compile("event_loop", "event_loop", "$(pkg-config --cflags --libs libtx-core libpq libuv)");
}

TEST(test_only_a_test_build_of_the_library_has_fatal_assertions)
{
    char *modes =
        shell("for v in release wheel test; do make -nB -C %s V=$v build/$v/libtx.so build/$v/libtx-core.so | "
              "awk '/ -c -o / {print /-DNDEBUG/ ? \"off\" : \"on\"}' | sort -u; done",
              source);

    assert_string_equal(modes, "off\noff\non\n");
    free(modes);
}

/* A program without any database library commits in two databases, once with each form of the library. */
TEST(test_core_commits_alone)
{
    static const char *const names[2] = {"bank_a", "bank_b"};

    compile_in("tests/e2e/packaging/packages", "remote_commit", "shared",
               "$(pkg-config --cflags --libs libtx-core)");
    compile_in("tests/e2e/packaging/packages", "remote_commit", "static",
               "-l:libtx-core.a -Wl,--as-needed $(pkg-config --static --cflags --libs libtx-core)");
    free(shell("cd %s && ! LD_LIBRARY_PATH=own/lib ldd shared static | grep -E 'libtx.so|libpq|nanomsg|libuv'",
               root));
    world_process_start_ready(world_coordinator_new(kit.world, "coordinator", NULL), NULL);
    for (int i = 0; i < 2; i++) {
        kit.bank[i] = world_server_new(kit.world, names[i], NULL);
        world_accounts(kit.bank[i], 1, 0);
    }
    world_process_start_ready(world_agent_new(kit.world, "agent", kit.bank, 2, NULL), NULL);
    kit_await_agents(&kit);
    free(shell("cd %s && LD_BIND_NOW=1 LD_LIBRARY_PATH=own/lib ./shared && ./static", root));
    for (int i = 0; i < 2; i++)
        assert_int_equal(world_sql_number(kit.bank[i], "SELECT balance FROM accounts"), 2);
}

/* The program links one of libtx and libtx-core, and loads a module that links the other. */
TEST(test_both_libraries_in_one_process)
{
    static const char *const libraries[2] = {"libtx", "libtx-core"};
    char flags[128];

    for (int i = 0; i < 2; i++) {
        snprintf(flags, sizeof flags, "-DMODULE -shared -fPIC $(pkg-config --cflags --libs %s)", libraries[i]);
        compile_in("tests/e2e/packaging/packages", "two_libraries", "module.so", flags);
        snprintf(flags, sizeof flags, "$(pkg-config --cflags --libs %s) ./module.so -Wl,-rpath-link,own/lib",
                 libraries[1 - i]);
        compile_in("tests/e2e/packaging/packages", "two_libraries", "program", flags);
        free(shell("cd %s && LD_LIBRARY_PATH=own/lib ./program", root));
    }
}

TEST(test_headers_alone)
{
    free(shell("printf '#include <libtx.h>\\n#include <libtx_pg.h>\\n#include <libtx_mariadb.h>\\n#include "
               "<libtx_participant.h>\\n#include <libtx_journal.h>\\n#include <libtx_step.h>\\n' > "
               "%s/h.c && cp %s/h.c %s/h.cc",
               root, root, root));
    free(shell("cc -std=c99 -pedantic -Wall -Werror -fsyntax-only $(pkg-config --cflags libpq libmariadb) "
               "-I%s/usr/include %s/h.c",
               root, root));
    free(shell("! command -v c++ || c++ -Wall -Werror -fsyntax-only $(pkg-config --cflags libpq libmariadb) "
               "-I%s/usr/include %s/h.cc",
               root, root));
}

TEST(test_interface_1_fails_to_compile_and_names_the_step)
{
    free(shell("echo '#include <libtx.h>' | cc -DTX_INTERFACE=1 -fsyntax-only -I%s/usr/include -x c - 2>&1 | "
               "grep 'error.*Remove its definition, and handle TX_EDEADLOCK'",
               root));
}

/* systemd must accept the units without a warning, and rate their exposure at SCORE tenths or less. A unit
 * without hardening scores 92. */
TEST(test_systemd_units)
{
    enum { SCORE = 15 };
    static const char *const units[] = {"txcoordd.service", "txagentd.service"};

    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        free(shell("! grep @ %s/own/lib/systemd/system/%s | grep -v '=[~]*@'", root, units[i]));
        free(shell("grep -E '^ExecStart=/usr/sbin/' %s/usr/lib/systemd/system/%s", root, units[i]));
        free(shell("said=$(systemd-analyze verify --man=no %s/own/lib/systemd/system/%s 2>&1) && "
                   "test -z \"$said\" || { echo \"$said\"; false; }",
                   root, units[i]));
        free(shell("systemd-analyze security --no-pager --offline=true --threshold=%d "
                   "%s/own/lib/systemd/system/%s",
                   SCORE, root, units[i]));
    }
}

/* sysusers.d creates exactly the users that the units run as. */
TEST(test_systemd_users)
{
    free(shell("cd %s/usr/lib && sed -n 's/^User=//p' systemd/system/*.service | sort -u >%s/named && "
               "awk '$1 == \"u\" { print $2 }' sysusers.d/assent.conf | sort | diff %s/named -",
               root, root, root));
}
