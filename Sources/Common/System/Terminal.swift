import Glibc

/// Standard output and standard error.
package enum Terminal {
    package enum Stream: Int32 {
        case output = 1
        case error = 2

        /// Whether the stream is a terminal.
        package var isTerminal: Bool { isatty(rawValue) == 1 }

        /// Whether to use colours: only on a terminal, and not if the user has turned them off (https://no-color.org).
        package var hasColour: Bool {
            func variable(_ name: String) -> String { getenv(name).map { String(cString: $0) } ?? "" }
            return isTerminal && variable("NO_COLOR").isEmpty && variable("TERM") != "dumb"
        }
    }

    /// Writes all bytes in as few calls as possible, so that lines from several processes do not interleave.
    ///
    /// If writing to standard output fails, the output is incomplete, so the process prints the reason and exits with
    /// code 1. The process exits silently if the reader has closed the pipe. Failures to write to standard error are
    /// ignored.
    package static func write(_ bytes: [UInt8], to stream: Stream = .output) {
        guard !writeAll(bytes, to: stream.rawValue), stream == .output else { return }
        let errorNumber = errno
        if errorNumber != EPIPE {
            printError("cannot write standard output: \(String(cString: strerror(errorNumber)))")
        }
        exit(errorNumber == EPIPE ? 128 + SIGPIPE : 1)
    }

    package static func print(_ text: String) { write(Array((text + "\n").utf8)) }

    /// Prints a human-readable line to standard error.
    package static func printDiagnostic(_ text: String) { write(Array((text + "\n").utf8), to: .error) }

    /// Prints an error to standard error, prefixed with `kv: `.
    package static func printError(_ text: String) { printDiagnostic("kv: " + printable(text, keepingNewlines: true)) }

    /// Whether a terminal would interpret the character instead of showing it. Directional overrides are included,
    /// because they reorder the rest of the line.
    package static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x20, 0x7F...0x9F, 0x202A...0x202E, 0x2066...0x2069: true
        default: false
        }
    }

    /// The text with its control characters escaped.
    package static func printable(_ text: String, keepingNewlines: Bool = false) -> String {
        let isPrintable = { (scalar: Unicode.Scalar) in !isControl(scalar) || (keepingNewlines && scalar == "\n") }
        if text.unicodeScalars.allSatisfy(isPrintable) { return text }
        var result = ""
        for scalar in text.unicodeScalars {
            if isPrintable(scalar) {
                result.unicodeScalars.append(scalar)
            } else {
                result += "\\u{" + String(scalar.value, radix: 16) + "}"
            }
        }
        return result
    }

    /// Blocks until all bytes are written.
    /// - Returns: `false` if a write failed, with the reason in `errno`.
    package static func writeAll(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        bytes.withUnsafeBytes { buffer in
            var remaining = UnsafeRawBufferPointer(buffer)[...]
            while !remaining.isEmpty {
                let slice = UnsafeRawBufferPointer(rebasing: remaining)
                let count = Glibc.write(descriptor, slice.baseAddress, slice.count)
                if count < 0, errno == EINTR { continue }
                if count < 0, errno == EAGAIN {
                    var pollRequest = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                    _ = poll(&pollRequest, 1, -1)
                    continue
                }
                guard count > 0 else { return false }
                remaining = remaining.dropFirst(count)
            }
            return true
        }
    }
}
