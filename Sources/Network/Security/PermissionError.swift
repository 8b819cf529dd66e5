/// Thrown when the sender's permissions, its `Grant`, do not allow a request.
package struct PermissionError: Error, Hashable, Sendable {
    package let message: String
}

extension Grant {
    package func require(_ needed: Rights) throws(PermissionError) {
        guard rights < needed else { return }
        throw PermissionError(
            message: "permission denied: \"\(name)\" has \(rights.rawValue) permission, but this request requires "
                + "\(needed.rawValue) permission")
    }

    /// Throws unless this grant's key prefix covers `bytes`.
    /// - Parameter bytes: a key, or a prefix of keys.
    package func require(covering bytes: [UInt8]) throws(PermissionError) {
        guard !covers(bytes) else { return }
        let prefix = String(decoding: prefix, as: UTF8.self)
        throw PermissionError(
            message: "permission denied: the token \"\(name)\" is restricted to keys with the prefix \"\(prefix)\"")
    }
}
