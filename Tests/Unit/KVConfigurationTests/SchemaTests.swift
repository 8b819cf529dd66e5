import Testing

@testable import KVConfiguration

/// Tests that cover every setting that the schema declares.
@Suite struct SchemaTests {
    private static let full: String = """
        {"cluster": {"name": "a", "replication": {}, "limits": {}, "hosts": ["a"], "allowed_origins": ["http://a"]},
         "controller": {"listen": "127.0.0.1:1", "backend": {"type": "file", "path": "c"}, "log": {}},
         "nodes": [{"name": "n", "listen": "127.0.0.1:2", "peer_listen": "127.0.0.1:3", "control_listen": "127.0.0.1:4",
                    "redis": [{"listen": "127.0.0.1:5"}], "limits": {}, "log": {},
                    "backend": {"type": "plugin", "library": "l", "path": "n", "options": {"tuning": 1}}}]}
        """

    /// Every field of `full`, including the omitted ones, with its path in the notation of `Fixture.changed`.
    private func fields() throws -> [(steps: String, field: Field)] {
        func descendants(of field: Field) -> [Field] { field.children.flatMap { [$0] + descendants(of: $0) } }
        var problems = ProblemLog()
        let root = Field.checking(try JSONReader.read(Self.full), &problems)
        #expect(problems.problems == [])
        return descendants(of: root).map { field in
            (field.path.split { "$.[]".contains($0) }.joined(separator: "."), field)
        }
    }

    @Test func `a value of the wrong type is reported at its position, and causes no problem elsewhere`() throws {
        for (steps, field) in try fields() {
            let text: String = try Fixture.changed([(steps, "null")], in: Self.full)
            let lines = text.split(separator: "\n")
            let line = try #require(lines.firstIndex { $0.contains("null") })
            let column = try #require(lines[line].split(separator: "null").first?.count)
            let problems = Fixture.problems(text)
            #expect(Set(problems.map(\.path)) == [field.path])
            #expect(problems.first?.origin == .text(line: line + 1, column: column + 1), "\(field.path)")
        }
    }

    @Test func `an integer is out of range exactly beyond its declared bounds`() throws {
        for (steps, field) in try fields() where field.declaration["maximum"] != nil {
            let range = field.declaration.range("minimum", "maximum")
            for number in [range.lowerBound - 1, range.lowerBound, range.upperBound, range.upperBound + 1] {
                let problems = Fixture.problems(try Fixture.changed([(steps, "\(number)")], in: Self.full))
                let rejected: [String] = problems.filter { $0.message.contains("out of range") }.map(\.path)
                #expect(rejected == (range.contains(number) ? [] : [field.path]))
            }
        }
    }

    @Test func `every restriction of a string has a parser and a message`() throws {
        for (_, field) in try fields() {
            let declaration = field.declaration
            if let format = declaration["x-format"]?.string { #expect(TextFormat(rawValue: format) != nil) }
            guard declaration.types == ["string"], declaration["enum"] == nil else { continue }
            #expect(declaration["x-expected"] != nil, "\(field.path)")
        }
    }

    @Test func `the log's declared words are those of its types`() {
        let log = SettingDeclaration.root.member("controller").member("log")
        #expect(log.member("level").words("enum") == LogConfiguration.Level.allCases.map(\.rawValue))
        #expect(log.member("format").words("enum") == LogConfiguration.Format.allCases.map(\.rawValue))
    }
}
