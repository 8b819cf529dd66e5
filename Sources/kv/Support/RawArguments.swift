import ArgumentParser
import CArguments
import Glibc
import KVServer

/// Preserves arguments that are not UTF-8, such as file names in a legacy encoding. Swift replaces their invalid bytes,
/// which would change values and make distinct keys collide.
enum RawArguments {
    private static let argumentBytes: [[UInt8]] = (0..<kv_argument_count()).compactMap { index in
        kv_argument(index).map { Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))) }
    }

    /// The arguments as text, starting with the binary's name. Invalid UTF-8 becomes replacement characters.
    static let all: [String] = argumentBytes.map { String(decoding: $0, as: UTF8.self) }

    /// The original bytes of the arguments that are not UTF-8, keyed by their text with replacement characters.
    private static let invalidArguments: [String: [UInt8]] = Dictionary(
        argumentBytes.filter { String(validating: $0, as: UTF8.self) == nil }.map {
            (String(decoding: $0, as: UTF8.self), $0)
        },
        uniquingKeysWith: { first, _ in first })

    /// The bytes of an argument as they were typed.
    static func bytes(of argument: String) -> [UInt8] { invalidArguments[argument] ?? Array(argument.utf8) }

    /// Checks the encoding of the arguments. Only the value of `kv put` may contain arbitrary bytes.
    /// - Throws: `ValidationError` if any other argument is not valid UTF-8.
    static func checkEncoding(_ command: any ParsableCommand) throws {
        let value = (command as? Put)?.value
        guard let invalidArgument = invalidArguments.keys.first(where: { $0 != value || (command as? Put)?.key == $0 })
        else { return }
        throw ValidationError(
            """
            the argument \"\(Terminal.printable(invalidArgument))\" is not valid UTF-8. Only values may contain \
            arbitrary bytes. Convert other arguments, for example with: iconv -f latin1 -t utf8
            """)
    }

    /// Masks the credentials of URL arguments in a message. Messages quote misplaced and mistyped arguments, which may
    /// be URLs with passwords.
    static func hidingPasswords(in message: String) -> String {
        all.reduce(message) { message, argument in
            guard let start = argument.firstRange(of: "://")?.lowerBound, let end = argument.lastIndex(of: "@"),
                start < end
            else { return message }
            return message.replacing(argument[start...end], with: "://***@")
        }
    }

    /// Returns a hint to print after the parser's error message, if the arguments show a common mistake.
    static func hint(for arguments: some Sequence<String>) -> String? {
        let beforeTerminator = arguments.prefix { $0 != "--" }
        if beforeTerminator.contains("get"), beforeTerminator.contains("--prefix") {
            return "to read all keys with a prefix, run: kv ls --values --prefix PREFIX"
        }
        guard
            let negativeNumber = beforeTerminator.first(where: {
                $0.hasPrefix("-") && $0.dropFirst().first?.isNumber == true
            })
        else { return nil }
        return "keys, values and amounts that begin with - must follow --, for example: kv put KEY -- \(negativeNumber)"
    }
}
