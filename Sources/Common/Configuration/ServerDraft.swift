internal import KVProtocols

/// The settings common to the controller and a node, during validation. An invalid setting is `nil`, and its problem
/// has been reported.
struct ServerDraft {
    /// The JSON path of these settings, such as `$.nodes[1]`.
    let path: String
    let origin: Origin
    private(set) var listen: Located<NetworkAddress>?
    private(set) var advertise: Located<NetworkAddress>?
    private(set) var publicURL: Located<String>?
    private(set) var backend: BackendDraft
    private(set) var log: LogConfiguration?

    /// The names of these settings in the JSON configuration.
    static let keys = ["listen", "advertise", "public_url", "backend", "log"]

    init(_ fields: Fields, scheme: String, factories: [BackendFactory], _ problems: inout ProblemLog) {
        path = fields.path
        origin = fields.origin
        listen = ServerDraft.readListenAddress("listen", fields, &problems)
        advertise = ServerDraft.readAdvertisedAddress("advertise", defaultingTo: listen, "listen", fields, &problems)
        publicURL = ServerDraft.readURL("public_url", defaultingTo: advertise, scheme: scheme, fields, &problems)
        backend = BackendDraft(fields, factories: factories, &problems)
        log = ServerDraft.readLogSettings(fields, &problems)
    }

    /// These settings as the configuration of a separate controller.
    var controllerConfiguration: ControllerConfiguration? {
        guard let listen, let advertise, let publicURL, let backend = backend.value, let log else { return nil }
        return ControllerConfiguration(
            listen: listen.value, advertise: advertise.value, publicURL: publicURL.value, backend: backend, log: log)
    }

    /// Reads a base URL, which defaults to the URL of `address`.
    static func readURL(
        _ name: String, defaultingTo address: Located<NetworkAddress>?, scheme: String, _ fields: Fields,
        _ problems: inout ProblemLog
    ) -> Located<String>? {
        guard fields.jsonNode(name) != nil else {
            return address.map { fields.defaulted(name, "\(scheme)://\($0.value)") }
        }
        return fields.parsed(name, expected: "http://HOST[:PORT] or https://HOST[:PORT]", &problems) {
            normalizedURL($0)
        }
    }

    /// Reads a required `host:port`.
    static func readListenAddress(
        _ name: String, _ fields: Fields, _ problems: inout ProblemLog
    ) -> Located<NetworkAddress>? {
        guard fields.required(name, &problems) != nil else { return nil }
        return readAddress(name, fields, &problems)
    }

    /// Reads the setting `name`: a `host:port` to which other processes can connect. Defaults to `listen`.
    /// - Parameter listenName: the name of the setting that `listen` was read from, for error messages.
    static func readAdvertisedAddress(
        _ name: String, defaultingTo listen: Located<NetworkAddress>?, _ listenName: String, _ fields: Fields,
        _ problems: inout ProblemLog
    ) -> Located<NetworkAddress>? {
        guard fields.jsonNode(name) != nil else {
            guard let listen else { return nil }
            // The result keeps the location of `listen`, because that is the setting that the user would have to
            // correct.
            guard listen.value.isWildcard else { return listen }
            problems.report(
                fields.path(of: name),
                """
                is required because \(listenName) is the wildcard address \(listen.value); specify the HOST:PORT \
                at which other machines reach this process
                """,
                at: fields.origin)
            return nil
        }
        guard let address = readAddress(name, fields, &problems) else { return nil }
        guard !address.value.isWildcard else {
            problems.report(
                address,
                """
                cannot advertise the wildcard address \(address.value); specify the HOST:PORT at which other \
                machines reach this process
                """)
            return nil
        }
        return address
    }

    private static func readAddress(
        _ name: String, _ fields: Fields, _ problems: inout ProblemLog
    ) -> Located<NetworkAddress>? {
        fields.parsed(name, expected: "HOST:PORT with a port from 1 to 65535", &problems) { NetworkAddress($0) }
    }

    /// The URL without trailing slashes; `nil` unless it consists of only a scheme and an authority.
    static func normalizedURL(_ text: String) -> String? {
        var url = Substring(text)
        while url.hasSuffix("/") { url.removeLast() }
        return NetworkAddress.host(ofURL: String(url)) == nil ? nil : String(url)
    }

    private static func readLogSettings(_ fields: Fields, _ problems: inout ProblemLog) -> LogConfiguration? {
        guard let log = fields.object("log", knownNames: ["level", "format"], &problems) else { return nil }
        let level = log.enumCase("level", default: LogConfiguration.Level.notice, &problems)
        let format = log.enumCase("format", default: LogConfiguration.Format.text, &problems)
        guard let level, let format else { return nil }
        return LogConfiguration(level: level.value, format: format.value)
    }
}

/// A `backend` during validation.
struct BackendDraft {
    private(set) var type: Located<String>?
    private(set) var path: Located<String>?
    private(set) var library: Located<String>?
    private(set) var options: [String: OptionValue]?
    private(set) var optionOrigins: [String: Origin] = [:]

    /// The names of the backend's settings in the JSON configuration.
    static let keys = ["type", "path", "library", "options"]

    /// The longest path that Linux accepts, excluding the terminating NUL.
    static let maximumPathBytes = 4095

    init(_ fields: Fields, factories: [BackendFactory], _ problems: inout ProblemLog) {
        let keys = BackendDraft.keys
        guard let fields = fields.object("backend", knownNames: keys, required: true, &problems) else { return }
        type = BackendDraft.readType(fields, factories, &problems)
        path = BackendDraft.readPath(fields, &problems)
        let factory = factories.first { $0.type == type?.value }
        library = BackendDraft.readLibrary(fields, factory, &problems)
        options = BackendDraft.readOptions(fields, factory, &problems)
        for name in (options ?? [:]).keys { optionOrigins[name] = fields.jsonNode("options")?.member(name)?.origin }
    }

    var value: BackendConfiguration? {
        guard let type, let path, let options else { return nil }
        return BackendConfiguration(type: type.value, path: path.value, library: library?.value, options: options)
    }

    private static func readType(
        _ fields: Fields, _ factories: [BackendFactory], _ problems: inout ProblemLog
    ) -> Located<String>? {
        guard fields.required("type", &problems) != nil, let type = fields.string("type", &problems) else { return nil }
        let knownNames = factories.map(\.type)
        guard knownNames.contains(type.value) else {
            var message = "unknown backend \(quoted(type.value)); available backends: "
            message += knownNames.joined(separator: ", ")
            if let nearest = nearestName(to: type.value, among: knownNames) {
                message += "; did you mean \(quoted(nearest))?"
            }
            problems.report(type, message)
            return nil
        }
        return type
    }

    private static func readPath(_ fields: Fields, _ problems: inout ProblemLog) -> Located<String>? {
        guard fields.required("path", &problems) != nil, let path = fields.string("path", &problems) else { return nil }
        guard 1...maximumPathBytes ~= path.value.utf8.count, !path.value.utf8.contains(0) else {
            problems.report(path, "expected a directory path of 1 to \(maximumPathBytes) bytes without NUL")
            return nil
        }
        return path
    }

    /// Reads the shared library of a plugin backend. For a built-in backend, returns `nil`, and reports a problem if a
    /// library is configured.
    private static func readLibrary(
        _ fields: Fields, _ factory: BackendFactory?, _ problems: inout ProblemLog
    ) -> Located<String>? {
        let name = BackendFactory.libraryOption
        guard let factory else { return nil }
        guard factory.loadsLibrary else {
            if let node = fields.jsonNode(name) {
                problems.report(
                    fields.path(of: name),
                    "the backend \(quoted(factory.type)) does not load a library; remove this setting",
                    at: node.origin)
            }
            return nil
        }
        guard fields.required(name, &problems) != nil, let library = fields.string(name, &problems) else { return nil }
        guard 1...maximumPathBytes ~= library.value.utf8.count, !library.value.utf8.contains(0) else {
            problems.report(
                library, "expected the name or path of a shared library, 1 to \(maximumPathBytes) bytes without NUL")
            return nil
        }
        return library
    }

    /// Reads the backend's options. Reports unknown option names only if the factory, and therefore its list of
    /// options, is known. A plugin's options are checked when the plugin is opened.
    private static func readOptions(
        _ fields: Fields, _ factory: BackendFactory?, _ problems: inout ProblemLog
    ) -> [String: OptionValue]? {
        var configuredNames: [String] = []
        if case .object(let members) = fields.jsonNode("options")?.value { configuredNames = members.map(\.name) }
        let loadsLibrary = factory?.loadsLibrary == true
        let knownNames = loadsLibrary ? configuredNames : factory?.options ?? configuredNames
        guard let fields = fields.object("options", knownNames: knownNames, &problems) else { return nil }
        var options: [String: OptionValue] = [:]
        for name in fields.names {
            guard let node = fields.jsonNode(name) else { continue }
            guard !loadsLibrary || name != BackendFactory.libraryOption else {
                problems.report(
                    fields.path(of: name), "library is a setting of the backend, not an option; move it out of options",
                    at: node.origin)
                continue
            }
            switch node.value {
            case .string(let value): options[name] = .string(value)
            case .integer(let value): options[name] = .integer(value)
            case .number(let value): options[name] = .number(value)
            case .boolean(let value): options[name] = .boolean(value)
            case .null, .array, .object:
                problems.report(
                    fields.path(of: name), "expected a string, number or boolean, found \(node.typeDescription)",
                    at: node.origin)
            }
        }
        return options
    }
}
