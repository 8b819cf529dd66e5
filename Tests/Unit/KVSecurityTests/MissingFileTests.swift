import Foundation
import KVSecurity
import Testing

@Suite struct MissingFileTests {
    @Test(arguments: ["", "./", FileManager.default.currentDirectoryPath + "/"])
    func `a missing file is reported with its absolute path`(_ base: String) {
        let name = "missing-\(UUID())"
        let absolute = "\(FileManager.default.currentDirectoryPath)/\(name)"
        let certificate = #expect(throws: SecurityError.self) {
            try ClusterCertificates(directory: base + name, name: "a")
        }
        #expect(certificate?.description.hasPrefix("\(absolute)/ca.crt: ") == true)
        let tokens = #expect(throws: SecurityError.self) { try TokenFile(path: base + name) }
        #expect(tokens?.description.hasPrefix("\(absolute): ") == true)
    }
}
