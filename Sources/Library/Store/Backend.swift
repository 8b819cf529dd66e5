public import KVProtocols

extension StoreNode {
    /// A storage backend with its data directory.
    ///
    /// The directory is created if it is missing, and belongs to one node. A relative path is resolved when the node is
    /// created. The options are those of the configuration file.
    public struct Backend: Sendable {
        let type: String
        let path: String
        let library: String?
        let options: [String: OptionValue]
        private(set) var factory: BackendFactory?

        /// A built-in backend by its type in the configuration file, such as `rocksdb`, or `plugin` with its library.
        public init(type: String, path: String, library: String? = nil, options: [String: OptionValue] = [:]) {
            self.type = type
            self.path = path
            self.library = library
            self.options = options
        }

        /// Your application's own backend, whose type must differ from the built-in ones.
        public init(_ factory: BackendFactory, path: String, options: [String: OptionValue] = [:]) {
            self.init(type: factory.type, path: path, options: options)
            self.factory = factory
        }

        /// LMDB, which is the usual choice. It requires the package trait `LMDB`.
        public static func lmdb(_ path: String, options: [String: OptionValue] = [:]) -> Backend {
            Backend(type: "lmdb", path: path, options: options)
        }

        /// SQLite, which you can query with its own tools. It requires the package trait `SQLite`.
        public static func sqlite(_ path: String, options: [String: OptionValue] = [:]) -> Backend {
            Backend(type: "sqlite", path: path, options: options)
        }

        /// One file for each key. It needs no library.
        public static func file(_ path: String, options: [String: OptionValue] = [:]) -> Backend {
            Backend(type: "file", path: path, options: options)
        }
    }
}
