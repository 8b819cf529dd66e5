"""Extracts the facts of the Swift library products from the symbol graphs of an existing debug build.

Symbols are identified by their names in source code, so a type can move to a re-exported module.
"""

import itertools
import json
import pathlib
import re
import subprocess
import tempfile


def libraries(tree):
    reexports = f"-experimental-allowed-reexported-modules={','.join(compiler_commands(tree))}"
    for module, options in products(tree):
        yield from module_facts(module, [*options, reexports])


def compiler_commands(tree):
    commands = json.loads((tree / ".build/debug/description.json").read_text())["swiftCommands"].values()
    return {command["moduleName"]: command for command in commands}


def products(tree):
    """The module of each library product, with the compiler options that load it."""
    commands = compiler_commands(tree)
    # Dynamic products are plugins, which have no Swift interface.
    for module in re.findall(r'\.library\(name: "\w+", targets: \["(\w+)"\]', (tree / "Package.swift").read_text()):
        options = ["-I", tree / ".build/debug/Modules"]
        for option, value in itertools.pairwise(commands[module]["otherArguments"]):
            if option in ("-Xcc", "-target", "-module-cache-path"):
                options += [option, value]
        yield module, options


def target_information():
    return json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))


def tool(name):
    return pathlib.Path(target_information()["paths"]["runtimeResourcePath"]).parents[1] / "bin" / name


def extract(module, options, directory):
    """Writes the module's symbol graphs."""
    command = [tool("swift-symbolgraph-extract"), "-module-name", module, "-output-dir", directory]
    command += ["-target", target_information()["target"]["triple"], "-skip-synthesized-members"]
    subprocess.run([*command, *options], check=True)


def module_facts(module, options):
    with tempfile.TemporaryDirectory() as directory:
        extract(module, options, directory)
        graphs = [json.loads(path.read_text()) for path in pathlib.Path(directory).iterdir()]
    symbols = {symbol["identifier"]["precise"]: symbol for graph in graphs for symbol in graph["symbols"]}
    relationships = [relationship for graph in graphs for relationship in graph["relationships"]]
    return {f"{module}.{fact}" for fact in graph_facts(symbols, relationships)}


def graph_facts(symbols, relationships):
    for symbol in symbols.values():
        *parents, name = symbol["pathComponents"]
        kind = symbol["kind"]["identifier"]
        yield from declaration_facts(symbol)
        if kind in ("swift.enum", "swift.protocol"):
            yield ".".join(symbol["pathComponents"])
        if kind == "swift.enum.case":
            yield f"{'.'.join(parents)} requires handling {name}"
    defaulted = {link["target"] for link in relationships if link["kind"] == "defaultImplementationOf"}
    for link in relationships:
        if link["source"] not in symbols:
            continue
        path = symbols[link["source"]]["pathComponents"]
        if link["kind"] == "requirementOf" and link["source"] not in defaulted:
            yield f"{'.'.join(path[:-1])} requires implementing {declaration(symbols[link['source']])}"
        elif link["kind"] in ("conformsTo", "inheritsFrom"):
            target = (link.get("targetFallback") or symbols[link["target"]]["pathComponents"][-1]).rpartition(".")[2]
            if target not in ("Copyable", "Escapable", "SendableMetatype"):
                yield f"{'.'.join(path)} conforms to {target}"


def declaration(symbol):
    """The declaration without internal parameter names, which callers do not see."""
    text = "".join(part["spelling"] for part in symbol["declarationFragments"] if part["kind"] != "internalParam")
    return " ".join(text.replace(" :", ":").split())


def declaration_facts(symbol):
    """Optional parameters and setters are separate facts, because adding one breaks no caller."""
    kind, text = symbol["kind"]["identifier"], declaration(symbol)
    path = ".".join(symbol["pathComponents"]).partition("(")[0]
    if kind.endswith(("property", "var")):
        readable = re.sub(r" \{ get( set)? \}$", "", re.sub(r"\blet ", "var ", text))
        yield f"{path}: {readable}"
        if text == readable or text.endswith("set }"):
            yield f"{path} is settable"
    elif kind.endswith(("method", "func", "init")):
        head, parameters, tail = split_parameters(text)
        yield f"{path}: {head}({', '.join(one for one in parameters if ' = ' not in one)}){tail}"
        yield from (f"{path} accepts {one.partition(' = ')[0]}" for one in parameters if " = " in one)
    else:
        yield f"{path}: {text}"


def split_parameters(text):
    """Returns the text before the parameter list, the parameters, and the text after it."""
    begin = start = re.search(r"\b(func|init)\b[^(]*\(", text).end()
    depth, parameters = 0, []
    # Strings, arrows and operators are matched so that the brackets and commas in them are skipped.
    for token in re.compile(r'"(?:\\.|[^"\\])*"|->|\.\.<| [<>]+ |[][()<>{},]').finditer(text, begin):
        if depth == 0 and token[0] in (",", ")"):
            parameters.append(text[start : token.start()].strip())
            start = token.end()
            if token[0] == ")":
                return text[: begin - 1], parameters, text[start:]
        depth += (token[0] in tuple("([<{")) - (token[0] in tuple(")]>}"))
    raise ValueError(f"cannot parse the parameters of: {text}")
