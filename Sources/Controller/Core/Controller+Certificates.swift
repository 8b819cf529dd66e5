import KVProtocols

/// Checks the nodes' certificates, which expire on the same day when they were made on the same day.
extension Controller {
    /// Notes about the certificates that expire within a month.
    func certificateNotes() -> [String] {
        let now = clock.wall() / 1_000
        return state.members.compactMap { member in
            guard let end = reports[member.id]?.certificateEnd.flatMap({ Int(exactly: $0) }), end < now + 30 * 86_400
            else { return nil }
            let day = ControllerClock.text(ofWall: min(end, 253_402_300_799) * 1_000).prefix(10)
            return
                "The certificate of \(member.name) \(end < now ? "expired" : "expires") on \(day). Run kv "
                + "security init and copy the new files to its machine. The node reloads them automatically"
        }
    }
}
