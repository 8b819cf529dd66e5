import CFileSystem
import Glibc
import KVProtocols

/// The extended attributes that prove a file to be the backend's.
enum KeyFileAttribute: String {
    /// The 38 bytes of a record's header.
    case header = "user.kv.record"
    /// A marker on the tombstone directory, which users do not edit. If it is missing, either a copy has dropped the
    /// attributes, or an older release created the directory.
    case marker = "user.kv.folder"

    /// The longest list of attribute names that Linux returns.
    private static let maximumListBytes: Int = 64 << 10

    /// Whether the entry has this attribute; `nil` if it does not exist. Does not follow a symbolic link.
    func isSet(on path: String) throws(StorageError) -> Bool? {
        if lgetxattr(path, rawValue, nil, 0) >= 0 { return true }
        switch errno {
        case ENOENT: return nil
        case ENODATA, ENOTSUP: return false
        case EACCES: break
        default: throw .system(errno, "cannot read the file's attributes", path: path)
        }
        // Listing the names needs no permission to read the file, which may be another user's.
        var names = [CChar](repeating: 0, count: Self.maximumListBytes)
        let count: Int = llistxattr(path, &names, names.count)
        guard count >= 0 else { throw .system(errno, "cannot list the file's attributes", path: path) }
        return names[..<count].split(separator: 0).contains { $0.elementsEqual(rawValue.utf8CString.dropLast()) }
    }
}

struct AttributeRecognizer: KeyFileRecognizer {
    func isRecord(_ name: String, in directory: String) throws(StorageError) -> Bool {
        guard name.utf8.first != UInt8(ascii: ".") else { return false }
        return try KeyFileAttribute.header.isSet(on: "\(directory)/\(name)") == true
    }

    func unverifiedRecords(in directory: String) throws(StorageError) -> [String] {
        let values = try OpenDirectory(opening: directory)
        var names: [String] = []
        _ = try values.forEachFile { name throws(StorageError) in
            if try isRecord(name, in: directory), try !isIntact(name, in: values) { names.append(name) }
        }
        return names
    }

    private func isIntact(_ name: String, in directory: OpenDirectory) throws(StorageError) -> Bool {
        guard let file = try directory.openFile(name) else { return true }
        let key: Key? =
            try FileName.isHashed(name)
            ? file.attribute(OpenFile.keyAttribute, limit: Key.maximumLength).map { Key(unchecked: $0) }
            : FileName.key(of: name)
        guard let key, FileName.name(of: key) == name else { return false }
        do throws(StorageError) {
            _ = try FileDirectories.readRecord(from: file, .value, key)
            return true
        } catch  where error.code == .damaged {
            return false
        }
    }

    func hasLostAttributes(_ directory: String) throws(StorageError) -> Bool {
        try KeyFileAttribute.marker.isSet(on: "\(directory)/\(FileDirectories.hiddenDirectoryNames[0])") == false
    }
}
