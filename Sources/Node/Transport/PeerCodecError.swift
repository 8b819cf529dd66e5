public import KVProtocols

/// An error in the bytes received from a peer. The connection is closed.
public enum PeerCodecError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The part of a frame that could not be read.
    public enum Field: String, Hashable, Sendable {
        case frame, hello, message, record, operation, condition, outcome, refusal, rejection, replica, flag, version
    }

    /// A field is longer than the rest of the frame.
    case truncated
    /// The length of a frame is zero or above the limit.
    case frameLength(UInt32)
    /// A tag that this protocol version does not know.
    case unknownTag(Field, UInt8)
    /// A field is invalid.
    case malformed(Field)
    /// A frame differs from what its sender wrote; see `FrameChecksums`.
    case checksum
    case key(KeyError)
    /// This many bytes follow the last field.
    case trailingBytes(Int)
    /// The peer's handshake has a cluster level that this release does not support. The cluster level serves as the
    /// protocol version.
    case protocolVersion(UInt16)

    public var description: String {
        switch self {
        case .truncated: "a field extends past the end of the frame"
        case .frameLength(let length): "invalid frame length \(length)"
        case .unknownTag(let field, let tag): "unknown \(field.rawValue) kind \(tag)"
        case .malformed(let field): "malformed \(field.rawValue)"
        case .checksum: "a frame does not match its checksum; if this recurs, check the network between the nodes"
        case .key(let error): "invalid key: \(error)"
        case .trailingBytes(let count): "\(count) extra bytes at the end of the frame"
        case .protocolVersion(let version):
            """
            cluster level \(version) is not supported by this version (oldest: \(ClusterLevel.oldestRunning), \
            newest: \(ClusterLevel.newest)); run the same release on all nodes
            """
        }
    }
}
