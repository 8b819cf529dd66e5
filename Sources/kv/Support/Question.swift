import Glibc
import KVSystem
import SystemPackage

/// Asks the person at the terminal.
enum Question {
    /// Returns whether the reply is yes, or `nil` if there is no terminal to ask at. Standard input may be a pipe with
    /// the command's data.
    static func ask(_ question: String) -> Bool? {
        guard let screen = [Terminal.Stream.error, .output].first(where: \.isTerminal) else { return nil }
        var keyboard: FileDescriptor = .standardInput
        if isatty(STDIN_FILENO) != 1 {
            guard tcgetpgrp(screen.rawValue) == getpgrp(),
                let terminal = try? FileDescriptor.open("/dev/tty", .readOnly, options: .closeOnExec)
            else { return nil }
            keyboard = terminal
        }
        defer { if keyboard != .standardInput { try? keyboard.close() } }
        Terminal.write(Array("\(Terminal.printable(question)) [y/N] ".utf8), to: screen)
        // A terminal returns one line for each read.
        var line = [UInt8](repeating: 0, count: 4_096)
        let count: Int = (try? line.withUnsafeMutableBytes { try keyboard.read(into: $0) }) ?? 0
        return ["y", "yes"].contains(
            String(decoding: line[..<count], as: UTF8.self).filter { !$0.isWhitespace }.lowercased())
    }
}
