import CTrace
import Glibc

/// Recreates the store's directory as a power cut would have left it.
struct DiskImage {
    let model: CrashModel

    /// Writes the files and directories of `state`.
    /// - Parameter directory: an existing, empty directory.
    func write(_ state: CrashState, to directory: String) throws {
        let paths = model.survivingPaths(afterEntryChanges: state.entryChangeCount, without: state.lostEntryChanges)
        for path in paths.directories where mkdir("\(directory)/\(path)", 0o700) != 0 {
            throw DiskImage.failure("a directory", path)
        }
        var changes: [DiskObjectID: [Int]] = [:]
        for event in 0..<state.moment where !state.lostEvents.contains(event) {
            if let file = model.trace.events[event].file { changes[file, default: []].append(event) }
        }
        for (path, file) in paths.files {
            let descriptor = open("\(directory)/\(path)", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
            guard descriptor >= 0 else { throw DiskImage.failure("a file", path) }
            defer { close(descriptor) }
            for event in changes[file] ?? [] {
                guard replayChange(event, state.tornWrites[event], descriptor) else {
                    throw DiskImage.failure(model.trace.describe(event), path)
                }
            }
        }
    }

    private func replayChange(_ event: Int, _ tear: CrashState.Tear?, _ descriptor: Int32) -> Bool {
        switch model.trace.events[event] {
        case .write(_, let offset, let bytes):
            guard let tear else { return writeBytes(bytes[...], offset, descriptor) }
            let (start, survivingBytes) = CrashState.survivingPart(of: bytes, at: offset, tear)
            return writeBytes(survivingBytes, start, descriptor)
                && extendFile(descriptor, offset + bytes.count, onlyIf: tear == .hole)
        case .resize(_, let length): return ftruncate(descriptor, off_t(length)) == 0
        case .zero(_, let offset, let count, let extends):
            let end = extends ? offset + count : min(offset + count, fileLength(descriptor))
            let zeroes = [UInt8](repeating: 0, count: max(0, end - offset))
            return writeBytes(zeroes[...], offset, descriptor)
                && extendFile(descriptor, offset + count, onlyIf: extends)
        case .attribute(_, let name, let bytes):
            guard let bytes else { return fremovexattr(descriptor, name) == 0 || errno == ENODATA }
            return fsetxattr(descriptor, name, bytes, bytes.count, 0) == 0
        default: return true
        }
    }

    private func fileLength(_ descriptor: Int32) -> Int {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? Int(status.st_size) : 0
    }

    private func extendFile(_ descriptor: Int32, _ end: Int, onlyIf condition: Bool) -> Bool {
        !condition || fileLength(descriptor) >= end || ftruncate(descriptor, off_t(end)) == 0
    }

    private func writeBytes(_ bytes: ArraySlice<UInt8>, _ offset: Int, _ descriptor: Int32) -> Bool {
        bytes.isEmpty
            || bytes.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset)) } == bytes.count
    }

    private static func failure(_ what: String, _ path: String) -> ConformanceFailure {
        ConformanceFailure(
            "cannot create the disk image for a power cut: \(what) (\(path)): \(String(cString: strerror(errno)))")
    }
}
