import ArgumentParser
import FoundationEssentials
import KVBackendBench
import KVBackends
import KVProtocols
import KVServer

/// Turns the arguments of `kv backend compare` into the backends to measure.
enum CompareSelection {
    struct Backend: Codable, Sendable {
        /// The display name, which is printable and unique within the selection.
        let name: String
        let type: String
        var library: String?
        /// The backend's options, each in the form `name=value`.
        var options: [String] = []

        var candidate: CompareCandidate {
            get throws {
                CompareCandidate(name: name, type: type, library: library, options: try BackendOption.parse(options))
            }
        }
    }

    static let maximumBackends = 16
    private static let maximumNameLength = 32

    /// Returns the backends that the command's arguments select.
    /// - Parameters:
    ///   - types: comma-separated backend types; `nil` for all durable backends that are installed.
    ///   - options: each in the form `backend.name=value`.
    static func backends(types: String?, plugins: [String], options: [String]) throws -> [Backend] {
        var backends = try (types.map { $0.split(separator: ",").map(String.init) } ?? installedDurableTypes).map {
            type in
            guard try !BackendRegistry.factory(type: type).loadsLibrary else {
                throw ValidationError("to compare a plugin, pass its library with --plugin")
            }
            return Backend(name: type, type: type)
        }
        for library in plugins {
            guard !library.isEmpty else { throw ValidationError("--plugin expects the path of a shared library") }
            // Make the path absolute, because the suggested configuration includes it, and a node would resolve a
            // relative path from its own working directory.
            let absolute = library.contains("/") ? URL(filePath: library).path : library
            let name = name(of: library, avoiding: backends.map(\.name))
            backends.append(Backend(name: name, type: "plugin", library: absolute))
        }
        guard 1...maximumBackends ~= backends.count, Set(backends.map(\.name)).count == backends.count else {
            throw ValidationError("specify 1 to \(maximumBackends) backends and plugins, without duplicates")
        }
        for option in options { try add(option, to: &backends) }
        return backends
    }

    /// The durable backend types, other than plugins, that are installed on this machine.
    static var installedDurableTypes: [String] {
        BackendRegistry.standard.filter { !$0.loadsLibrary && $0.type != "memory" }.map(\.type)
            .filter { BackendRegistry.isInstalled(type: $0) }
    }

    /// Derives a backend's name from its library: `libkv_page.so` is called `page`, or `page-2` if that name is taken.
    private static func name(of library: String, avoiding usedNames: [String]) -> String {
        let file = library.split(separator: "/").last ?? ""
        let stem = file.trimmingPrefix("lib").trimmingPrefix("kv_").prefix { $0 != "." && $0 != "=" }
        let base = String(Terminal.printable(stem.isEmpty ? "plugin" : String(stem)).prefix(maximumNameLength))
        var (name, number) = (base, 1)
        while usedNames.contains(name) {
            number += 1
            name = "\(base)-\(number)"
        }
        return name
    }

    private static func add(_ option: String, to backends: inout [Backend]) throws {
        guard let index = backends.firstIndex(where: { option.hasPrefix($0.name + ".") }), option.contains("=") else {
            let names = backends.map(\.name).joined(separator: ", ")
            // Do not quote the option, because it may contain a secret.
            throw ValidationError("--option expects backend.name=value; the backends are: \(names)")
        }
        backends[index].options.append(String(option.dropFirst(backends[index].name.count + 1)))
        guard try backends[index].candidate.options[BackendFactory.libraryOption] == nil else {
            throw ValidationError("library is not a backend option; pass the library with --plugin")
        }
    }
}
