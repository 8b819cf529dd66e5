#if Redis
import CLua
import KVRedisCommands

/// The Swift side of the Lua sandbox's C interface. It exchanges values with a script, and serves the script's requests
/// to run a command, check a permission or compute a digest.
final class LuaHost {
    /// The size to which the buffer shrinks after a script has run.
    private static let retainedBufferBytes = 4 << 10

    private var run: ScriptRun?
    /// The error that stopped the script.
    private var failure: (any Error)?
    /// Values from the script.
    private var valuesFromScript: [Reply] = []
    /// Values for the script, as a stack: the last element is passed next.
    private var valuesForScript: [Reply] = []
    private var version = ProtocolVersion.resp2
    /// Holds the string that the sandbox is reading, because an array has no stable address.
    private var buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: retainedBufferBytes)

    deinit { buffer.deallocate() }

    /// The callbacks for the sandbox. They are valid as long as this object lives.
    var callbacks: KVLuaHost {
        KVLuaHost(
            context: Unmanaged.passUnretained(self).toOpaque(),
            put: { LuaHost.fromContext($0)?.receiveValue($1) },
            take: { LuaHost.fromContext($0)?.takeNextValue() ?? KVLuaValue() },
            request: { LuaHost.fromContext($0)?.serve($1) ?? false })
    }

    private static func fromContext(_ address: UnsafeMutableRawPointer?) -> LuaHost? {
        address.map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }

    func begin(_ run: ScriptRun) {
        self.run = run
        valuesForScript.append(.array(run.arguments.map(Reply.bulk)))
        valuesForScript.append(.array(run.keys.map(Reply.bulk)))
    }

    func end() -> (values: [Reply], failure: (any Error)?) {
        defer { (run, failure, valuesFromScript) = (nil, nil, []) }
        valuesForScript.removeAll(keepingCapacity: valuesForScript.capacity <= 256)
        if buffer.count > Self.retainedBufferBytes { resizeBuffer(to: Self.retainedBufferBytes) }
        return (valuesFromScript, failure)
    }

    /// Serves a request, with the values from the script as its arguments. Returns false if the script must stop.
    private func serve(_ request: KVLuaRequest) -> Bool {
        guard let run else { return false }
        let arguments = valuesFromScript.map(\.argument)
        valuesFromScript.removeAll(keepingCapacity: true)
        valuesForScript.removeAll(keepingCapacity: true)
        version = request == .callRESP2 ? .resp2 : .resp3
        do {
            switch request {
            case .callRESP2, .callRESP3: valuesForScript.append(try run.call(arguments, version: version))
            case .checkPermission: valuesForScript.append(run.checkPermission(arguments))
            case .digest: valuesForScript.append(.bulk(SHA1.hexDigest(arguments.first ?? [])))
            }
            return true
        } catch {
            failure = error
            return false
        }
    }

    // MARK: From the script

    private func receiveValue(_ value: KVLuaValue) {
        var bytes: Bytes { Bytes(UnsafeBufferPointer(start: value.bytes, count: value.count)) }
        let reply: Reply =
            switch value.kind {
            case .null: .null
            case .boolean: .boolean(value.number != 0)
            // Redis on x86-64 returns the lowest integer for a number that is out of range.
            case .integer: .integer(Int64(exactly: value.number.rounded(.towardZero)) ?? .min)
            case .double: .double(value.number)
            case .string: .bulk(bytes)
            case .status: .status(bytes)
            case .error: .error(Array(bytes.reversed().drop { $0 == 0x0D || $0 == 0x0A }.reversed()))
            case .bigNumber: .bigNumber(bytes.map { $0 == 0x0D || $0 == 0x0A ? 0x20 : $0 })
            case .verbatim: verbatim(removeLast(value.count))
            case .array: .array(removeLast(value.count))
            case .map: .map(removeLast(value.count))
            case .set: .set(removeLast(value.count))
            }
        valuesFromScript.append(reply)
    }

    private func removeLast(_ count: Int) -> [Reply] {
        defer { valuesFromScript.removeLast(count) }
        return Array(valuesFromScript.suffix(count))
    }

    private func verbatim(_ parts: [Reply]) -> Reply {
        .verbatim(format: Array((parts[0].argument.prefix(3) + "   ".utf8).prefix(3)), parts[1].argument)
    }

    // MARK: To the script

    /// Removes the next value for the script, and converts it to the form in which a client with the script's protocol
    /// version would receive it.
    private func takeNextValue() -> KVLuaValue {
        let isRESP3 = version == .resp3
        switch valuesForScript.popLast() ?? .null {
        case .null, .nullArray: return number(isRESP3 ? .null : .boolean, 0)
        case .integer(let integer): return number(.integer, Double(integer))
        case .boolean(let flag): return number(isRESP3 ? .boolean : .integer, flag ? 1 : 0)
        case .double(let value): return isRESP3 ? number(.double, value) : text(.string, Bytes(double: value))
        case .bulk(let bytes), .encoded(let bytes): return text(.string, bytes)
        case .status(let bytes): return text(.status, bytes)
        case .error(let bytes): return text(.error, bytes)
        case .bigNumber(let digits): return text(isRESP3 ? .bigNumber : .string, digits)
        case .verbatim(let format, let bytes):
            return isRESP3 ? aggregate(.verbatim, [.bulk(format), .bulk(bytes)]) : text(.string, bytes)
        case .array(let items), .push(let items): return aggregate(.array, items)
        case .map(let items): return aggregate(isRESP3 ? .map : .array, items)
        case .set(let items): return aggregate(isRESP3 ? .set : .array, items)
        case .pairs(let items):
            guard isRESP3 else { return aggregate(.array, items) }
            return aggregate(
                .array, stride(from: 1, to: items.count, by: 2).map { .array([items[$0 - 1], items[$0]]) })
        }
    }

    private func number(_ kind: KVLuaKind, _ number: Double) -> KVLuaValue {
        KVLuaValue(kind: kind, number: number, bytes: nil, count: 0)
    }

    private func text(_ kind: KVLuaKind, _ bytes: Bytes) -> KVLuaValue {
        if bytes.count > buffer.count { resizeBuffer(to: bytes.count) }
        _ = buffer.initialize(fromContentsOf: bytes)
        return KVLuaValue(kind: kind, number: 0, bytes: buffer.baseAddress, count: bytes.count)
    }

    private func aggregate(_ kind: KVLuaKind, _ items: [Reply]) -> KVLuaValue {
        valuesForScript.append(contentsOf: items.reversed())
        return KVLuaValue(kind: kind, number: 0, bytes: nil, count: items.count)
    }

    private func resizeBuffer(to count: Int) {
        buffer.deallocate()
        buffer = .allocate(capacity: count)
    }
}

extension Reply {
    /// A string or number from a script, as the argument of a command.
    var argument: Bytes {
        switch self {
        case .bulk(let bytes): bytes
        case .double(let number): Bytes(double: number)
        default: []
        }
    }
}
#endif
