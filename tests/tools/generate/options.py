#!/usr/bin/python3
"""options.py [--check] writes the options of libtx/client/options.toml into the code and the manual.

It replaces the lines between the comments "make generate: NAME" and "end" with those of the function NAME. With
--check it writes nothing, and fails if a file is out of date. Run it in the repository's root.
"""

import dataclasses
import difflib
import json
import re
import sys
import textwrap
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path

TABLE = "libtx/client/options.toml"
WIDTH = 112
JAVA = "libtx/java/assent/src/main/java/assent"
FIRST_LAYOUT = 17  # the number of options in 0.12.0, whose programs must still link


@dataclasses.dataclass(frozen=True)
class Type:
    """How each language declares a type. The bindings' converters have the name `converter`."""

    converter: str
    c: str
    ctypes: str
    python: str
    typescript: str
    go: str
    java: str
    c_values: str = ""


TYPES = {
    "text": Type("text", "const char *", "c_char_p", "str | None = None", "string", "string", "String"),
    "path": Type("text", "const char *", "c_char_p", "str | os.PathLike[str] | None = None", "string",
                 "string", "Path"),
    "milliseconds": Type("timeout", "unsigned ", "c_uint", "int | None = None", "number", "time.Duration",
                         "Duration"),
    "flag": Type("flag", "int ", "c_int", "bool = False", "boolean", "bool", "boolean", "1 means on."),
    "switch": Type("switch", "int ", "c_int", "bool | None = None", "boolean", "*bool", "Boolean",
                   "1 means on, and -1 off."),
}
WORDS = {
    "c": dict(program="program", in_doubt="TX_EINDOUBT", unreachable="TX_EUNREACHABLE",
              no_wait="TXN_DECISION_LOGGED"),
    "manual": dict(program="program", in_doubt="`TX_EINDOUBT`", unreachable="`TX_EUNREACHABLE`",
                   no_wait="`TXN_DECISION_LOGGED`"),
    "node": dict(program="script", in_doubt="`InDoubtError`", unreachable="`UnreachableError`",
                 no_wait="`wait: false`"),
    "go": dict(program="program", in_doubt="ErrInDoubt", unreachable="ErrUnreachable", no_wait="NoWait()"),
    "java": dict(program="jar or main class", in_doubt="`IN_DOUBT`", unreachable="`UNREACHABLE`",
                 no_wait="`returnWhenLogged()`"),
}


@dataclasses.dataclass(frozen=True)
class Option:
    """A section of the table, which explains the fields."""

    name: str
    type: str
    description: str
    environment: str | None = None
    default: str | int | None = None
    range: list[int] | None = None
    filled_by: str | None = None
    manual: str | None = None
    c_note: str = ""
    is_c_only: bool = False

    def __post_init__(self) -> None:
        for is_wrong, problem in [
            (self.type not in TYPES, f"the type must be one of {', '.join(TYPES)}"),
            (self.is_time != self.name.endswith("_ms"), "exactly the names of milliseconds end in _ms"),
            (self.range and not self.is_time, "only milliseconds have a range"),
            (self.type == "flag" and not self.filled_by, "a flag needs filled_by; use a switch"),
        ]:
            if is_wrong:
                sys.exit(f"{TABLE}: {self.name}: {problem}")

    @property
    def is_time(self) -> bool:
        return self.type == "milliseconds"

    @property
    def is_text(self) -> bool:
        return self.type in ("text", "path")

    @property
    def camel_name(self) -> str:
        return re.sub("_(.)", lambda match: match[1].upper(), self.name)

    @property
    def go_name(self) -> str:
        name = (self.name[0].upper() + self.camel_name[1:]).removesuffix("Ms")
        return re.sub("^Tls(Ca$)?", lambda match: match[0].upper(), name)

    @property
    def java_name(self) -> str:
        return self.camel_name.removesuffix("Ms")

    @property
    def has_fixed_time(self) -> bool:
        """Whether it is a time whose default a binding can know."""
        return self.is_time and self.default is not None and not self.environment

    def format_value(self, value: str | int, language: str) -> str:
        if language in ("go", "java", "manual") and self.is_time:
            return f"{value}ms" if int(value) % 1000 else f"{int(value) // 1000}s"
        return str(value).format(**WORDS[language])

    def describe_default(self, language: str) -> str:
        quote = "`" if language in ("node", "java", "manual") else ""
        sources = [f"{quote}${self.environment}{quote}"] if self.environment else []
        if self.default is not None:
            sources.append(self.format_value(self.default, language))
        return ", else ".join(sources) or "none"

    def describe_range(self, language: str) -> str:
        limits = [self.format_value(limit, language) for limit in self.range or ()]
        return f"From {limits[0]} to {limits[1]}." if limits else ""

    def describe_meaning(self, language: str) -> str:
        values = TYPES[self.type].c_values if language == "c" else ""
        note = self.c_note if language == "c" else ""
        sentences = self.description.format(**WORDS[language]), note, values, self.describe_range(language)
        return " ".join(filter(None, sentences))

    def describe(self, language: str) -> str:
        return f"{self.describe_meaning(language)} Default: {self.describe_default(language)}."


C_OPTIONS = [Option(name, **fields) for name, fields in tomllib.loads(Path(TABLE).read_text("utf-8")).items()]
OPTIONS = [option for option in C_OPTIONS if not option.is_c_only]
BY_TYPE = sorted(OPTIONS, key=lambda option: 0 if option.is_text else list(TYPES).index(option.type))
TIMEOUT_MS = next(option.default for option in OPTIONS if option.name == "transaction_timeout_ms")

Region = Callable[[], Iterator[str]]
REGIONS: dict[str, dict[str, Region]] = {}


def region(path: str) -> Callable[[Region], Region]:
    return lambda function: REGIONS.setdefault(path, {}).setdefault(function.__name__, function)


def wrap(text: str, first: str, later: str, width: int = WIDTH) -> list[str]:
    return textwrap.wrap(text, width, initial_indent=first, subsequent_indent=later, break_on_hyphens=False)


def comment(text: str, start: str, later: str) -> list[str]:
    """Return a comment that ends in */, which never stands alone in a line."""
    return [line.replace("~*/", " */") for line in wrap(f"{text}~*/", start, later)]


def lay_out() -> Iterator[Option | str]:
    """Yield the struct's fields: the options, and the names of the ints that take the place of padding.

    An initializer need not zero padding. An older library would take it for an option that it lacks, and a
    newer one for a value.
    """
    is_aligned = True
    for number, option in enumerate(C_OPTIONS):
        yield option
        is_aligned = option.is_text or not is_aligned
        if not is_aligned and all(following.is_text for following in C_OPTIONS[number + 1:number + 2]):
            yield f"reserved_{number + 1}"
            is_aligned = True


@region("libtx/libtx.h")
def fields() -> Iterator[str]:
    for field in lay_out():
        if isinstance(field, str):
            yield f"    int {field}; /* must be zero */"
        else:
            yield from comment(field.describe("c"), "    /* ", "     * ")
            yield f"    {TYPES[field.type].c}{field.name};"


@region("libtx/libtx.h")
def suffix() -> Iterator[str]:
    yield f'#define TX_OPTIONS_SUFFIX "_options_{len(C_OPTIONS)}"'


@region("libtx/client/option_symbols.c")
def layouts() -> Iterator[str]:
    for count in range(FIRST_LAYOUT, len(C_OPTIONS) + 1):
        yield f"DEFINE_LAYOUT(_options_{count}, {C_OPTIONS[count - 1].name})"


@region("libtx/client/options.c")
def table() -> Iterator[str]:
    for option in C_OPTIONS:
        row = [f"FIELD({option.name})"]
        if not option.filled_by:
            row.append(f".type = OPTION_{'TEXT' if option.is_text else option.type.upper()}")
            if option.environment:
                row.append(f'.environment = "{option.environment}"')
            if option.default is not None:
                row.append(f".fallback = {json.dumps(str(option.default))}")
            if option.range:
                row.append(".minimum = {}, .maximum = {}".format(*option.range))
        text = ", ".join(part.replace(" = ", "~") for part in row)
        yield from (line.replace("~", " = ") for line in wrap(f"{{{text}}},", "    ", "     ", WIDTH - 8))


@region("libtx/python/assent/_native/libtx.py")
def ctypes_fields() -> Iterator[str]:
    for field in lay_out():
        name, ctype = (field, "c_int") if isinstance(field, str) else (field.name, TYPES[field.type].ctypes)
        yield f'        ("{name}", {ctype}),'


@region("libtx/python/assent/_core/base.py")
def parameters() -> Iterator[str]:
    for option in BY_TYPE:
        yield f"        {option.name}: {TYPES[option.type].python},"
        if option.name == "coordinators":
            yield "        *,"


@region("libtx/python/assent/_core/base.py")
def arguments() -> Iterator[str]:
    for option in OPTIONS:
        name, converter = option.name, TYPES[option.type].converter
        yield from wrap(f'{name}={converter}_option("{name}", {name}),', " " * 12, " " * 16)


@region("libtx/python/assent/_core/expiry.py")
def python_timeout() -> Iterator[str]:
    yield f"DEFAULT_TIMEOUT_MS = {TIMEOUT_MS}"


@region("libtx/node/src/core/options.ts")
def typescript() -> Iterator[str]:
    yield "export interface ClientOptions {"
    for option in BY_TYPE:
        yield from comment(option.describe("node"), "  /** ", "   * ")
        yield f"  {option.camel_name}?: {TYPES[option.type].typescript};"
    yield from ("}", "", "const CONVERTERS = {")
    for option in BY_TYPE:
        yield f"  {option.camel_name}: {TYPES[option.type].converter}Option,"
    yield from ("};", "", "/** libtx's default. */", f"export const TRANSACTION_TIMEOUT_MS = {TIMEOUT_MS};")


@region("libtx/node/addon/client.c")
def addon_table() -> Iterator[str]:
    for option in OPTIONS:
        offset = f"offsetof(struct tx_client_options, {option.name})"
        yield f'    {{"{option.camel_name}", {offset}, {json.dumps(option.is_text)}}},'


@region("libtx/go/internal/native/options.go")
def go_assignments() -> Iterator[str]:
    for option in OPTIONS:
        name = f'"{option.go_name}", ' if option.is_time else ""
        yield f"\tc.{option.name} = a.{TYPES[option.type].converter}Option({name}o.{option.go_name})"


@region("libtx/go/client.go")
def go_struct() -> Iterator[str]:
    yield from ("", "// Options are in docs/reference/configuration.md. A zero field means the default.")
    yield "type Options struct {"
    for option in sorted(OPTIONS, key=lambda option: option.is_time):
        yield from wrap(option.describe("go"), "\t// ", "\t// ")
        yield f"\t{option.go_name} {TYPES[option.type].go}"
    yield from ("}", "")


@region("libtx/go/internal/native/native.go")
def go_fields() -> Iterator[str]:
    width = max(len(option.go_name) for option in OPTIONS)
    yield from ("", "// Options has the fields of assent.Options.", "type Options = struct {")
    for option in sorted(OPTIONS, key=lambda option: option.is_time):
        yield f"\t{option.go_name:{width}} {TYPES[option.type].go}"
    yield from ("}", "")


@region("libtx/go/internal/seam/seam.go")
def go_timeout() -> Iterator[str]:
    yield from ("", "// TransactionTimeout is the default of assent.Options.TransactionTimeout.")
    yield from (f"const TransactionTimeout = {TIMEOUT_MS} * time.Millisecond", "")


@region(f"{JAVA}/Options.java")
def java_fields() -> Iterator[str]:
    for option in OPTIONS:
        yield f"    private final {TYPES[option.type].java} {option.java_name};"


@region(f"{JAVA}/Options.java")
def java_copies() -> Iterator[str]:
    for option in OPTIONS:
        yield f"        {option.java_name} = builder.{option.java_name};"


@region(f"{JAVA}/Options.java")
def java_getters() -> Iterator[str]:
    for option in OPTIONS:
        name, declared = option.java_name, TYPES[option.type].java
        result, value = f"Optional<{declared}>", f"Optional.ofNullable({name})"
        if option.has_fixed_time:
            result, value = declared, f"{name} != null ? {name} : Duration.ofMillis({option.default})"
        elif option.type == "flag":
            result, value = declared, name
        yield from ("", f"    /** See {{@link Builder#{name}}}. */", f"    public {result} {name}() {{")
        yield from (f"        return {value};", "    }")


@region(f"{JAVA}/Options.java")
def java_descriptions() -> Iterator[str]:
    for option in OPTIONS:
        name = option.java_name
        value = f"{name} ? true : null" if option.type == "flag" else name
        yield f'        describe(text, "{name}", {value});'


@region(f"{JAVA}/Options.java")
def java_builder_fields() -> Iterator[str]:
    for option in OPTIONS:
        yield f"        private {TYPES[option.type].java} {option.java_name};"


@region(f"{JAVA}/Options.java")
def java_setters() -> Iterator[str]:
    for option in OPTIONS:
        name, check = option.java_name, {"milliseconds": "checkTimeout", "path": "checkPath"}.get(option.type)
        lines = wrap(re.sub("`(.*?)`", r"{@code~\1}", option.describe("java")), " " * 9 + "* ", " " * 9 + "* ")
        yield from ("", "        /**", *(line.replace("~", " ") for line in lines), "         */")
        yield f"        public Builder {name}({TYPES[option.type].java} value) {{"
        yield f'            {name} = {check}("{name}", value);' if check else f"            {name} = value;"
        yield from ("            return this;", "        }")


@region(f"{JAVA}/internal/libtx/NativeOptions.java")
def java_arguments() -> Iterator[str]:
    yield f"        byte[][] texts = new byte[{len(OPTIONS)}][];"
    yield f"        int[] numbers = new int[{len(OPTIONS)}];"
    for number, option in enumerate(OPTIONS):
        value = f"options.{option.java_name}()"
        if option.has_fixed_time:
            value = f"Optional.of({value})"
        elif option.name == "application_name":
            value += ".or(NativeOptions::findProgramName)"
        if option.is_text:
            yield f'        texts[{number}] = textOption("{option.java_name}", {value});'
        else:
            yield f"        numbers[{number}] = {TYPES[option.type].converter}Option({value});"


@region("libtx/java/jni/client.c")
def jni_assignments() -> Iterator[str]:
    for number, option in enumerate(OPTIONS):
        value = f"arena_copy_element(env, &arena, texts, {number}, NULL)"
        if not option.is_text:
            value = f"{'(unsigned)' if option.is_time else ''}int_element(env, &arena, numbers, {number})"
        yield f"    options.{option.name} = {value};"


@region("docs/reference/configuration.md")
def client_options() -> Iterator[str]:
    yield from ("| C and Python | Node<br>Go<br>Java | Default | Meaning |", "|---|---|---|---|")
    for option in sorted(C_OPTIONS, key=lambda option: option.is_time):
        names = f"`{option.name}` | `{option.camel_name}`<br>`{option.go_name}`<br>`{option.java_name}`"
        if option.is_c_only:
            names = f"`{option.name}` (only C) |"
        meaning = option.describe_meaning("manual")
        if option.manual:
            meaning = " ".join(f"{option.manual} {option.describe_range('manual')}".split())
        yield f"| {names} | {option.describe_default('manual')} | {meaning} |"


def regenerate(path: str, text: str) -> str:
    for name, function in REGIONS[path].items():
        pattern = rf"(make generate: {name}\b[^\n]*\n).*?^([^\w\n]*end[^\w\n]*\n)"
        lines = "".join(f"{line}\n" for line in function())
        text, count = re.subn(pattern, lambda match: match[1] + lines + match[2], text, flags=re.M | re.S)
        if count != 1:
            sys.exit(f'{path} must have one part between the comments "make generate: {name}" and "end"')
    return text


def main() -> int:
    status = 0
    for path in REGIONS:
        old = Path(path).read_text("utf-8")
        if (new := regenerate(path, old)) == old:
            continue
        if "--check" in sys.argv[1:]:
            sys.stdout.writelines(difflib.unified_diff(old.splitlines(True), new.splitlines(True), path, TABLE))
            print(f"{path} is out of date: run make generate")
            status = 1
        else:
            Path(path).write_text(new, "utf-8")
    return status


if __name__ == "__main__":
    sys.exit(main())
