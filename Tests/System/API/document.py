"""The OpenAPI document: whether it is sound in itself, and whether an answer is what it promises."""

import functools
import itertools
import re
import sys

try:
    from jsonschema import Draft202012Validator
    from jsonschema.exceptions import SchemaError, best_match
except ImportError:
    sys.exit("Tests/System/API/run needs jsonschema 4: install Debian's python3-jsonschema, or `pip install jsonschema`")

METHODS = ("get", "head", "put", "post", "delete")
ELSEWHERE = {
    "404": {"$ref": "#/components/responses/Problem"}, "default": {"$ref": "#/components/responses/Refused"}}
"""Answers to what is no operation."""


def media_type(headers):
    return headers.get("Content-Type", "").partition(";")[0].strip()


class Document:
    def __init__(self, content):
        self.content, self.components = content, content["components"]
        self.operations = {
            (method.upper(), path): operation
            for path, item in content["paths"].items() for method, operation in item.items() if method in METHODS}

    # What it consists of

    def resolve(self, node):
        """What a reference stands for; anything else is itself."""
        while "$ref" in node:
            node = self._at(node["$ref"])
        return node

    def _at(self, reference):
        node = self.content
        for part in reference.removeprefix("#/").split("/"):
            node = node[part.replace("~1", "/").replace("~0", "~")]
        return node

    @functools.cached_property
    def header_names(self):
        """All that appear in the document."""
        responses = [response for operation in self.operations.values() for response in operation["responses"].values()]
        return {name for response in responses for name in self.resolve(response).get("headers", {})}

    def parameters(self, method, path):
        """{(where, name): parameter} of an operation."""
        found = self.content["paths"][path].get("parameters", []) + self.operations[method, path].get("parameters", [])
        found = [self.resolve(parameter) for parameter in found]
        return {(parameter["in"], parameter["name"]): parameter for parameter in found}

    def paths_of(self, target):
        """The documented paths that a request's path belongs to, the one that says most first."""
        path = target.partition("?")[0]
        fits = [
            template for template in self.content["paths"]
            if re.fullmatch(re.escape(template).replace(r"\{key\}", ".*").replace(r"\{name\}", "[^/]+"), path)]
        return sorted(fits, key=len, reverse=True)

    def operation_of(self, method, target):
        """(method, path) of the operation that a request asks for, or None. What is asked by HEAD is mostly documented as
        GET."""
        methods = ("HEAD", "GET") if method == "HEAD" else (method,)
        options = [(name, path) for name in methods for path in self.paths_of(target)]
        return next((operation for operation in options if operation in self.operations), None)

    # Whether it is sound

    def flaws(self):
        """Sentences; whoever finds some compares nothing with the document."""
        used = set()
        broken = list(self._flaws_below(self.content, "", used))
        yield from broken
        if broken:
            return
        for kind, named in self.components.items():
            for name in named if kind != "securitySchemes" else ():
                if f"#/components/{kind}/{name}" not in used:
                    yield f"nothing refers to {kind}/{name}"
        tags = {tag["name"] for tag in self.content["tags"]}
        names = [operation["operationId"] for operation in self.operations.values()]
        yield from (f"two operations are called {name}" for name in set(names) if names.count(name) > 1)
        for (method, path), operation in self.operations.items():
            if not set(operation["tags"]) <= tags:
                yield f"{method} {path}: one of its tags is not described"
            described = {name for where, name in self.parameters(method, path) if where == "path"}
            if described != set(re.findall(r"\{(\w+)\}", path)):
                yield f"{method} {path}: the parameters in its path are not those that are described"

    def _flaws_below(self, node, place, used):
        """References to nothing, and schemas that are none; notes in `used` what is referred to."""
        if isinstance(node, list):
            node = dict(enumerate(node))
        if not isinstance(node, dict):
            return
        if isinstance(node.get("$ref"), str):
            used.add(node["$ref"])
            try:
                self._at(node["$ref"])
            except (KeyError, TypeError):
                yield f"{place} refers to {node['$ref']}, which is not there"
        for name, child in node.items():
            if name == "schema" or place == "/components/schemas":
                try:
                    Draft202012Validator.check_schema(child)
                except SchemaError as error:
                    yield f"{place}/{name} is no schema: {error.message}"
            yield from self._flaws_below(child, f"{place}/{name}", used)

    # Whether an answer is as it says

    def mismatch(self, schema, value):
        """How a value differs from a schema, in words, or None."""
        error = best_match(Draft202012Validator({**schema, "components": self.components}).iter_errors(value))
        if error is None:
            return None
        while error.context:
            # Of alternatives, the one with the fewest errors is most likely the one that was meant.
            alternatives = itertools.groupby(error.context, key=lambda cause: cause.schema_path[0])
            error = min((list(causes) for _, causes in alternatives), key=len)[0]
        return f"{error.json_path}: {error.message[:300]}"

    def differences(self, operation, answer):
        """Sentences about what of an answer is not as documented. `answer` has status, headers and content; `operation` may be
        None."""
        responses = self.operations[operation]["responses"] if operation else ELSEWHERE
        response = self.resolve(responses.get(str(answer.status), responses["default"]))
        yield from self._header_differences(response.get("headers", {}), answer.headers)
        content, kind = response.get("content", {}), media_type(answer.headers)
        if answer.content is None:
            return
        if kind not in content:
            if content or answer.content:
                yield f"{kind or 'an answer without a type'} is not documented"
        elif "schema" in content[kind]:
            messages = answer.content if kind == "text/event-stream" else [answer.content]
            yield from filter(None, (self.mismatch(content[kind]["schema"], message) for message in messages))

    def _header_differences(self, documented, headers):
        for name in self.header_names:
            header, text = self.resolve(documented.get(name, {})), headers.get(name)
            if text is None:
                if header.get("required"):
                    yield f"{name} is missing"
            elif not header:
                yield f"{name} is not documented"
            else:
                is_number = header["schema"].get("type") == "integer" and text.isdigit()
                mismatch = self.mismatch(header["schema"], int(text) if is_number else text)
                if mismatch:
                    yield f"{name}: {mismatch}"
