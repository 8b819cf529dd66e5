/// A node's control port (web console and admin API) during validation. A setting is `nil` if it is absent, or if it is
/// invalid and its problem has been reported.
struct ControlPortDraft {
    private(set) var listen: Located<NetworkAddress>?
    private(set) var advertise: Located<NetworkAddress>?
    private var publicURL: Located<String>?

    static let keys = ["control_listen", "control_advertise", "control_url"]

    /// Reads the control port's settings.
    /// - Parameter nodeAddress: the node's advertised address. If the control port listens on a wildcard address, it
    ///   advertises this address's host by default.
    init(_ fields: Fields, nodeAddress: NetworkAddress?, scheme: String, _ problems: inout ProblemLog) {
        guard Self.keys.contains(where: { fields.jsonNode($0) != nil }) else { return }
        listen = ServerDraft.readListenAddress("control_listen", fields, &problems)
        var defaultAdvertised = listen
        if let listen, listen.value.isWildcard, let nodeAddress {
            defaultAdvertised?.value = nodeAddress.with(port: listen.value.port)
        }
        advertise = ServerDraft.readAdvertisedAddress(
            "control_advertise", defaultingTo: defaultAdvertised, "control_listen", fields, &problems)
        publicURL = ServerDraft.readURL("control_url", defaultingTo: advertise, scheme: scheme, fields, &problems)
    }

    var value: ControlPortConfiguration? {
        guard let listen, let advertise, let publicURL else { return nil }
        return ControlPortConfiguration(listen: listen.value, advertise: advertise.value, publicURL: publicURL.value)
    }
}
