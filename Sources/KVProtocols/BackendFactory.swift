/// Opens one type of backend. The backend registry is a list of factories, to which a third party can add its own.
public struct BackendFactory: Sendable {
    /// The backend's `type` in the configuration file, consisting of `a-z0-9_`.
    public let type: String
    /// One line for `kv backend list`.
    public let summary: String
    /// The names of the valid options. See `declaredOptions` for their types and ranges.
    public let options: [String]
    /// The type, range and default of each option. Empty for a factory that was created with only the names of its
    /// options.
    public let declaredOptions: [OptionDeclaration]
    /// Whether the backend is loaded from a shared library. The option `library` names that library. A configuration
    /// file sets it as `backend.library`, not inside `backend.options`. Only the library knows which other options
    /// exist.
    public let loadsLibrary: Bool
    /// Opens the backend in `context.path`, which exists, has mode 0700 and is used by no other process. Creates a new
    /// store if the directory is empty.
    public let open: @Sendable (BackendContext) throws(StorageError) -> any StorageBackend
    /// Describes the backend without opening a store. It may load a library, but writes nothing.
    public let describe: Describe
    /// The files that the backend creates in the data directory.
    package private(set) var files = BackendFiles.unknown

    /// The type of `describe`, which takes the configured options. Throws if the backend is unavailable on this
    /// machine, as when its library is missing.
    public typealias Describe = @Sendable ([String: OptionValue]) throws(StorageError) -> BackendDescription

    /// Creates a factory from only the names of its options. Their values are not checked until the factory opens a
    /// store.
    public init(
        type: String, summary: String, options: [String] = [], loadsLibrary: Bool = false,
        open: @escaping @Sendable (BackendContext) throws(StorageError) -> any StorageBackend
    ) {
        self.init(type, summary, options, [], loadsLibrary, { _ in BackendDescription() }, open)
    }

    /// A factory whose options can be checked before a node starts. `open` should read the options through
    /// `declarations`.
    public init(
        type: String, summary: String, declaring declarations: [OptionDeclaration], loadsLibrary: Bool = false,
        describe: @escaping Describe = { _ in BackendDescription() },
        open: @escaping @Sendable (BackendContext) throws(StorageError) -> any StorageBackend
    ) {
        let names = (loadsLibrary ? [Self.libraryOption] : []) + declarations.map(\.name)
        // Convert values with a unit, such as "512MiB", because a backend may read the option directly as an integer.
        self.init(type, summary, names, declarations, loadsLibrary, describe) { given throws(StorageError) in
            var context: BackendContext = given
            for option in declarations {
                context.options[option.name] = given.options[option.name].map(option.convertingUnit)
            }
            do throws(StorageError) {
                return try open(context)
            } catch {
                throw error.redacting(declarations.secrets(in: given.options))
            }
        }
    }

    private init(
        _ type: String, _ summary: String, _ options: [String], _ declaredOptions: [OptionDeclaration],
        _ loadsLibrary: Bool, _ describe: @escaping Describe,
        _ open: @escaping @Sendable (BackendContext) throws(StorageError) -> any StorageBackend
    ) {
        self.type = type
        self.summary = summary
        self.options = options
        self.declaredOptions = declaredOptions
        self.loadsLibrary = loadsLibrary
        self.describe = describe
        self.open = open
    }

    /// Returns a copy of this factory with a different `open`, for wrapping a backend. This does not open a store.
    /// Everything else is kept, including the declarations.
    public func opening(
        with open: @escaping @Sendable (BackendContext) throws(StorageError) -> any StorageBackend
    ) -> BackendFactory {
        BackendFactory(type, summary, options, declaredOptions, loadsLibrary, describe, open).withFiles(files)
    }

    package func withFiles(_ files: BackendFiles) -> BackendFactory {
        var factory = self
        factory.files = files
        return factory
    }

    /// The options that the declarations reject, sorted by name. Each message names its option.
    /// - Parameters:
    ///   - given: the configured options.
    ///   - description: the result of `describe`. It supplies the options that a plugin's shared library declares.
    public func rejectedOptions(
        _ given: [String: OptionValue], _ description: BackendDescription = BackendDescription()
    ) -> [(name: String, message: String)] {
        given.sorted { $0.key < $1.key }.compactMap { name, value in
            if let declared = declaredOptions.first(where: { $0.name == name }) {
                let isValid: Bool = declared.accepts(declared.convertingUnit(of: value))
                return isValid ? nil : (name, "option \(name) must be \(declared.expectation)")
            }
            guard let libraryOptions = description.libraryOptions, name != Self.libraryOption else { return nil }
            guard let declared = libraryOptions.first(where: { $0.name == name }) else {
                let names = libraryOptions.isEmpty ? "none" : libraryOptions.map(\.name).joined(separator: ", ")
                return (name, "the plugin has no option \(name); available options: \(names)")
            }
            // A plugin receives text, so it cannot distinguish 8 from "8".
            let isValid = declared.kind.parse(declared.convertingUnit(of: value).text).map(declared.accepts) ?? false
            return isValid ? nil : (name, "option \(name) must be \(declared.expectation)")
        }
    }

    /// The names of the options that must not be printed. For a plugin, this may load its shared library to read the
    /// declarations. If loading fails, every string option except `library` is treated as secret.
    package func secretNames(among given: [String: OptionValue]) -> Set<String> {
        var declarations: [OptionDeclaration] = declaredOptions
        let stringOptionNames: Set<String> = Set(
            given.filter { $0.key != Self.libraryOption && $0.value.string != nil }.keys)
        if loadsLibrary, given.keys.contains(where: { $0 != Self.libraryOption }) {
            do { declarations += try describe(given).libraryOptions ?? [] } catch { return stringOptionNames }
        }
        return Set(declarations.filter(\.isSecret).map(\.name)).intersection(given.keys)
    }

    /// The option that names the library for a factory that `loadsLibrary`.
    public static let libraryOption = "library"
}

extension [String: OptionValue] {
    /// These options with the values of `names` masked, for printing.
    package func masking(_ names: Set<String>) -> Self {
        merging(names.map { ($0, .string(OptionDeclaration.mask)) }) { _, mask in mask }
    }
}

/// The facts about a backend that are available without opening a store.
public struct BackendDescription: Hashable, Sendable {
    /// Whether the opened backend would report `capabilities.durable`; `nil` if unknown.
    public var durable: Bool?
    /// All options of a backend in a shared library; `nil` if there is no library or it does not declare them.
    public var libraryOptions: [OptionDeclaration]?

    public init(durable: Bool? = nil, libraryOptions: [OptionDeclaration]? = nil) {
        self.durable = durable
        self.libraryOptions = libraryOptions
    }
}

/// The parameters with which a backend is opened.
public struct BackendContext: Sendable {
    /// The data directory. Entries whose names start with `.kv` (the journal and the lock) belong to the node, not to
    /// the backend. A backend's own hidden files must start with `.backend`. The backend's files may be moved to
    /// another directory while it is closed, and the directory may also contain a user's files.
    public var path: String
    /// The cluster's number of partitions. It is the same each time a directory is opened.
    public var partitions: Int
    public var options: [String: OptionValue]
    /// The highest `ClusterLevel` whose formats a new store may use. This is below the newest level while the cluster
    /// can still be rolled back to an older release. An existing store keeps its format.
    public var level: Int = ClusterLevel.newest

    public init(path: String, partitions: Int, options: [String: OptionValue] = [:]) {
        self.path = path
        self.partitions = partitions
        self.options = options
    }
}

/// The value of one of a backend's `options` in the configuration file.
public enum OptionValue: Hashable, Sendable {
    case string(String)
    case integer(Int64)
    case number(Double)
    case boolean(Bool)

    public var integer: Int64? {
        if case .integer(let value) = self { value } else { nil }
    }
    public var string: String? {
        if case .string(let value) = self { value } else { nil }
    }
    public var boolean: Bool? {
        if case .boolean(let value) = self { value } else { nil }
    }

    /// The value as a plugin receives it: a string unchanged, a number in decimal, `true` or `false`.
    public var text: String {
        switch self {
        case .string(let text): text
        case .integer(let number): "\(number)"
        case .number(let number): "\(number)"
        case .boolean(let value): value ? "true" : "false"
        }
    }
}

extension OptionValue: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral,
    ExpressibleByBooleanLiteral
{
    public init(stringLiteral value: String) { self = .string(value) }
    public init(integerLiteral value: Int64) { self = .integer(value) }
    public init(floatLiteral value: Double) { self = .number(value) }
    public init(booleanLiteral value: Bool) { self = .boolean(value) }
}
