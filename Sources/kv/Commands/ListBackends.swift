import ArgumentParser
import FoundationEssentials
import KVBackends
import KVProtocols
import KVServer

/// `kv backend list`
struct ListBackends: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the available backends and their options.", aliases: ["ls"])

    @OptionGroup var output: OutputOptions

    @Option(
        name: .customLong("plugin"),
        help: .plugin("Load this shared library and list the options that it declares."),
        completion: .file(extensions: ["so"]))
    var library: String?

    /// One backend type. `options` has the names of all its options. `declarations` has the type, default and meaning
    /// of those that declare them.
    struct Entry {
        let type: String
        let summary: String
        let isInstalled: Bool
        let options: [String]
        let declarations: [OptionDeclaration]
    }

    func run() async throws {
        let entries = try entries()
        switch output.output {
        case .raw: for entry in entries where entry.isInstalled { Output.line(entry.type) }
        case .json: Terminal.write(Output.json(try Self.json(entries)))
        default:
            let (types, options) = Self.tables(entries)
            types.print()
            Output.line("")
            options.print()
        }
    }

    func entries() throws -> [Entry] {
        try BackendRegistry.standard.map { factory in
            var pluginOptions: [OptionDeclaration] = []
            if let library, factory.loadsLibrary {
                let declared = try factory.describe([BackendFactory.libraryOption: .string(library)]).libraryOptions
                if declared == nil { Output.note("\(library) does not declare its options; see its documentation") }
                pluginOptions = declared ?? []
            }
            return Entry(
                type: factory.type, summary: factory.summary,
                isInstalled: BackendRegistry.isInstalled(type: factory.type),
                options: (factory.options + pluginOptions.map(\.name)).sorted(),
                declarations: factory.declaredOptions + pluginOptions
            )
        }
    }

    static func tables(_ entries: [Entry]) -> (types: Table, options: Table) {
        var types = Table("type", "options", "summary")
        var options = Table("type", "option", "values", "default", "meaning")
        for entry in entries {
            let summary = entry.isInstalled ? entry.summary : "not installed: \(entry.summary)"
            // In a configuration, the library is a separate field, not one of the options.
            let names = entry.options.filter { $0 != BackendFactory.libraryOption }
            types.add(entry.type, names.joined(separator: " "), summary)
            for option in entry.declarations {
                options.add(entry.type, option.name, option.expectation, option.defaultValue.text, option.summary)
            }
        }
        return (types, options)
    }

    static func json(_ entries: [Entry]) throws -> [UInt8] {
        let backends = entries.map { entry in
            let options = entry.options.map { name in
                OptionDocument(name, entry.declarations.first { $0.name == name })
            }
            return BackendDocument(
                type: entry.type, summary: entry.summary, installed: entry.isInstalled, options: options)
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return Array(try encoder.encode(["backends": backends]))
    }
}

private struct BackendDocument: Encodable {
    let type: String
    let summary: String
    let installed: Bool
    let options: [OptionDocument]
}

/// The JSON form of a backend option. An option without a declaration has only its name.
private struct OptionDocument: Encodable {
    let name: String
    var summary: String?
    var type: String?
    var minimum: EncodedOption?
    var maximum: EncodedOption?
    var choices: [String]?
    var `default`: EncodedOption?

    init(_ name: String, _ declaration: OptionDeclaration?) {
        self.name = name
        guard let declaration else { return }
        summary = declaration.summary
        self.default = EncodedOption(declaration.defaultValue)
        switch declaration.kind {
        case .integer(let range):
            type = "integer"
            minimum = EncodedOption(.integer(range.lowerBound))
            maximum = EncodedOption(.integer(range.upperBound))
        case .number(let range):
            type = "number"
            minimum = EncodedOption(.number(range.lowerBound))
            maximum = EncodedOption(.number(range.upperBound))
        case .boolean: type = "boolean"
        case .string: type = "string"
        case .choice(let words):
            type = "string"
            choices = words
        }
    }
}
