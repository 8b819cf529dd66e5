/// The defaults and checks of the addresses of a process.
extension Field {
    /// Completes the addresses that a node has in addition to its HTTP address.
    func completeNodeAddresses(scheme: String, _ problems: inout ProblemLog) {
        if children.contains(where: { $0.name.hasPrefix("control_") && $0.isWritten }) {
            self["control_listen"].require(&problems)
            completeAddresses(
                "control_", url: "control_url", scheme: scheme, host: self["advertise"].address, &problems)
        }
        completeAdvertise("peer_", &problems)
        for listener in self["redis"].validChildren { listener.completeAdvertise("", &problems) }
    }

    /// Completes an advertised address, and the URL that defaults to it.
    func completeAddresses(
        _ prefix: String = "", url: String, scheme: String, host: NetworkAddress? = nil, _ problems: inout ProblemLog
    ) {
        completeAdvertise(prefix, host: host, &problems)
        self[url].setDefault(self[prefix + "advertise"].address.map { .string("\(scheme)://\($0)") })
    }

    /// An advertised address defaults to the listening address with the same prefix, and cannot be a wildcard.
    /// - Parameter host: an address whose host replaces a wildcard in the default.
    private func completeAdvertise(_ prefix: String, host: NetworkAddress? = nil, _ problems: inout ProblemLog) {
        let (listen, advertise) = (self[prefix + "listen"], self[prefix + "advertise"])
        let advice: String = "specify the HOST:PORT at which other machines reach this process"
        if let address = advertise.address, address.isWildcard {
            problems.report(advertise, "cannot advertise the wildcard address \(address); \(advice)")
            advertise.value = nil
        }
        guard !advertise.isWritten, let address = listen.address else { return }
        guard let reachable = address.isWildcard ? host?.with(port: address.port) : address else {
            return problems.report(
                advertise, "is required because \(listen.name) is the wildcard address \(address); \(advice)")
        }
        advertise.inherit(from: listen)
        advertise.value = .string(reachable.description)
    }
}
