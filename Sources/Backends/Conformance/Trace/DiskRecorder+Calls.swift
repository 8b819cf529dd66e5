import CTrace
import Glibc

extension DiskRecorder {
    func didLeave(_ call: SystemCall, result: Int64) { _ = record(call, result: result) }

    /// Records the effects of a call.
    /// - Returns: the new events.
    func record(_ call: SystemCall, result: Int64) -> ArraySlice<DiskEvent> {
        let firstNewIndex = trace.events.count
        if result >= 0 { recordSuccess(call, result) }
        return trace.events[firstNewIndex...]
    }

    private func recordSuccess(_ call: SystemCall, _ result: Int64) {
        switch call.kind {
        case .write, .pwrite, .writev, .pwritev, .pwritev2: recordWrite(call, Int(result))
        case .open, .openat, .openat2, .creat: recordOpen(call, Int32(truncatingIfNeeded: result))
        case .truncate, .ftruncate, .fallocate: recordLengthChange(call)
        case .fsync, .fdatasync, .syncfs, .sync: recordSync(call)
        case .rename, .renameat, .renameat2, .link, .linkat: recordRenameOrLink(call)
        case .unlink, .unlinkat, .rmdir, .mkdir, .mkdirat, .symlink, .symlinkat: recordEntryChange(call)
        case .setxattr, .fsetxattr, .removexattr, .fremovexattr: recordAttribute(call)
        default: recordOther(call)
        }
    }

    // MARK: Content

    private func recordWrite(_ call: SystemCall, _ count: Int) {
        let tracee = Tracee(thread: call.thread)
        let isMark = call.kind == .write && call.int32Argument(0) == WorkerProcess.markDescriptor
        if isMark {
            let text = String(decoding: tracee.bytes(at: call.arguments[1], count: count), as: UTF8.self)
            if let mark = ProgressMark(text.prefix { $0 != "\n" }) { append(.mark(mark)) }
            return
        }
        guard let file = objectOfDescriptorArgument(call, 0), count > 0 else { return }
        let isVectored = call.kind != .write && call.kind != .pwrite
        let bytes =
            isVectored
            ? tracee.readVectors(call.arguments[1], call.intArgument(2), limit: count)
            : tracee.bytes(at: call.arguments[1], count: count)
        guard bytes.count == count, let status = tracee.positionAndFlags(of: call.int32Argument(0)) else {
            return recordGap("a write to \(trace.paths[file] ?? "?") could not be read")
        }
        var offset = status.position - count
        if call.kind == .pwrite || call.kind == .pwritev || call.kind == .pwritev2 && call.intArgument(3) >= 0 {
            // A pwrite to a descriptor in append mode appends.
            let appends = status.flags & O_APPEND != 0 || writeFlags(call) & Int(KV_RWF_APPEND) != 0
            offset = appends ? fileLength(of: call) - count : call.intArgument(3)
        }
        append(.write(file, offset: offset, bytes: bytes))
        if !ignoresSyncs, isSynchronousWrite(call, status.flags) {
            append(.sync(.event(trace.events.count - 1), coveredEventCount: trace.events.count))
        }
    }

    private func writeFlags(_ call: SystemCall) -> Int { call.kind == .pwritev2 ? call.intArgument(5) : 0 }

    /// Whether a write returns only when it is durable.
    private func isSynchronousWrite(_ call: SystemCall, _ flags: Int32) -> Bool {
        flags & O_DSYNC != 0 || writeFlags(call) & Int(KV_RWF_DSYNC | KV_RWF_SYNC) != 0
    }

    private func fileLength(of call: SystemCall) -> Int {
        var status = stat()
        return stat(Tracee(thread: call.thread).path(of: call.int32Argument(0)), &status) == 0 ? Int(status.st_size) : 0
    }

    private func recordLengthChange(_ call: SystemCall) {
        if call.kind == .truncate {
            guard let file = existingObject(call, pathArgument: 0) else { return }
            return append(.resize(file, length: call.intArgument(1)))
        }
        guard let file = objectOfDescriptorArgument(call, 0) else { return }
        if call.kind == .ftruncate { return append(.resize(file, length: call.intArgument(1))) }
        // The mode bits are `FALLOC_FL_KEEP_SIZE` (1), `FALLOC_FL_PUNCH_HOLE` (2) and `FALLOC_FL_ZERO_RANGE` (0x10).
        // Other modes can shift bytes within the file, which a trace cannot represent.
        let mode = call.intArgument(1)
        guard mode & ~0x13 == 0 else { return recordGap("fallocate with mode \(mode) cannot be traced") }
        if mode & 0x12 != 0 {
            append(.zero(file, offset: call.intArgument(2), count: call.intArgument(3), extends: mode & 1 == 0))
        } else if mode == 0 {
            append(.zero(file, offset: call.intArgument(2) + call.intArgument(3), count: 0, extends: true))
        }
    }

    private func recordAttribute(_ call: SystemCall) {
        let isByPath = call.kind == .setxattr || call.kind == .removexattr
        guard let file = isByPath ? existingObject(call, pathArgument: 0) : objectOfDescriptorArgument(call, 0) else {
            return
        }
        let tracee = Tracee(thread: call.thread)
        let isSet = call.kind == .setxattr || call.kind == .fsetxattr
        append(
            .attribute(
                file, name: tracee.text(at: call.arguments[1]),
                bytes: isSet ? tracee.bytes(at: call.arguments[2], count: call.intArgument(3)) : nil))
    }

    private func recordSync(_ call: SystemCall) {
        if call.kind == .sync { return appendSync(.everything, call) }
        guard let object = objectOfDescriptorArgument(call, 0) else { return }
        if call.kind == .syncfs { return appendSync(.everything, call) }
        let isDirectory = isDirectory(object)
        appendSync(isDirectory ? .directory(object) : .file(object, attributes: call.kind == .fsync), call)
    }

    /// Classifies a call as a sync. Returns `true` for a synchronous write, `false` for a sync call such as `fsync`,
    /// and `nil` if the call syncs nothing in the store's directory.
    func classifySync(_ call: SystemCall) -> Bool? {
        switch call.kind {
        case .sync: return false
        case .fsync, .fdatasync, .syncfs: return objectOfDescriptorArgument(call, 0) == nil ? nil : false
        case .write, .pwrite, .writev, .pwritev, .pwritev2:
            guard objectOfDescriptorArgument(call, 0) != nil,
                let flags = Tracee(thread: call.thread).positionAndFlags(of: call.int32Argument(0))?.flags
            else { return nil }
            return isSynchronousWrite(call, flags) ? true : nil
        default: return nil
        }
    }

    // MARK: Directory entries

    private func recordOpen(_ call: SystemCall, _ descriptor: Int32) {
        let hasDirectoryArgument = call.kind == .openat || call.kind == .openat2
        let flags: Int32 =
            switch call.kind {
            case .creat: O_CREAT | O_TRUNC | O_WRONLY
            case .open: call.int32Argument(1)
            case .openat: call.int32Argument(2)
            default:
                Int32(truncatingIfNeeded: Tracee(thread: call.thread).uint64(at: call.arguments[2]))
            }
        guard flags & (O_CREAT | O_TRUNC | Int32(KV_O_TMPFILE)) != 0,
            let directoryEntry = directoryEntry(
                call, pathArgument: hasDirectoryArgument ? 1 : 0, baseArgument: hasDirectoryArgument ? 0 : nil)
        else { return }
        if flags & Int32(KV_O_TMPFILE) != 0 { return recordGap("unnamed files cannot be traced") }
        let path = Tracee(thread: call.thread).path(of: descriptor)
        guard hasEntry(directoryEntry.directory, directoryEntry.name) else {
            if flags & O_CREAT != 0 {
                appendCreation(directoryEntry.directory, directoryEntry.name, isDirectory: false, at: path)
            }
            return
        }
        if flags & O_TRUNC != 0,
            let file = existingObject(
                call, pathArgument: hasDirectoryArgument ? 1 : 0, baseArgument: hasDirectoryArgument ? 0 : nil)
        {
            append(.resize(file, length: 0))
        }
    }

    private func recordRenameOrLink(_ call: SystemCall) {
        let hasDirectoryArguments = call.kind != .rename && call.kind != .link
        let from = directoryEntry(
            call, pathArgument: hasDirectoryArguments ? 1 : 0, baseArgument: hasDirectoryArguments ? 0 : nil)
        let to = directoryEntry(
            call, pathArgument: hasDirectoryArguments ? 3 : 1, baseArgument: hasDirectoryArguments ? 2 : nil)
        if from == nil, to == nil { return }
        guard let from, let to else { return recordGap("a file was moved into or out of the data directory") }
        if call.kind == .renameat2, call.intArgument(4) & Int(KV_RENAME_EXCHANGE) != 0 {
            return appendExchange(from, to)
        }
        if call.kind == .link || call.kind == .linkat {
            guard
                let object = existingObject(
                    call, pathArgument: hasDirectoryArguments ? 1 : 0, baseArgument: hasDirectoryArguments ? 0 : nil)
            else {
                return recordGap("a link to an unknown file cannot be traced")
            }
            return appendLink(to, to: object)
        }
        appendRename(from, to)
    }

    private func recordEntryChange(_ call: SystemCall) {
        let hasDirectoryArgument = call.kind == .unlinkat || call.kind == .mkdirat
        if call.kind == .symlink || call.kind == .symlinkat {
            let directoryEntry =
                call.kind == .symlink
                ? directoryEntry(call, pathArgument: 1) : directoryEntry(call, pathArgument: 2, baseArgument: 1)
            if directoryEntry != nil { recordGap("symbolic links cannot be traced") }
            return
        }
        guard
            let directoryEntry = directoryEntry(
                call, pathArgument: hasDirectoryArgument ? 1 : 0, baseArgument: hasDirectoryArgument ? 0 : nil)
        else {
            return
        }
        guard call.kind == .mkdir || call.kind == .mkdirat else { return appendRemoval(directoryEntry) }
        let tracee = Tracee(thread: call.thread)
        let path = tracee.path(
            tracee.text(at: call.arguments[hasDirectoryArgument ? 1 : 0]),
            from: hasDirectoryArgument ? call.int32Argument(0) : AT_FDCWD)
        appendCreation(directoryEntry.directory, directoryEntry.name, isDirectory: true, at: path)
    }

    // MARK: Other calls

    private func recordOther(_ call: SystemCall) {
        switch call.kind {
        case .mmap:
            let isShared = call.intArgument(3) & 0xF == Int(MAP_SHARED) || call.intArgument(3) & 0xF == 3
            guard isShared, call.intArgument(2) & Int(PROT_WRITE) != 0, let file = objectOfDescriptorArgument(call, 4)
            else {
                return
            }
            recordWritableMapping(of: file)
        case .copyFileRange, .splice:
            if objectOfDescriptorArgument(call, 2) != nil { recordGap("\(call.kind) cannot be traced") }
        case .sendfile:
            if objectOfDescriptorArgument(call, 0) != nil { recordGap("sendfile cannot be traced") }
        case .ioctl:
            let request = call.arguments[1] & 0xFFFF_FFFF
            if request == UInt64(KV_FICLONE) || request == UInt64(KV_FICLONERANGE),
                objectOfDescriptorArgument(call, 0) != nil
            {
                recordGap("block sharing between files (reflink) cannot be traced")
            }
        case .ioUringSetup: recordGap("io_uring writes cannot be traced")
        case .ioSetup: recordGap("asynchronous I/O writes cannot be traced")
        default: break
        }
    }
}
