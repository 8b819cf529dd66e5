package import Foundation

/// The checkout that the tests were compiled from.
package enum Repository {
    /// The directory that contains Package.swift.
    package static let root: URL = URL(filePath: #filePath).appending(path: "../../../..").standardized

    /// The fixtures recorded from each cluster level.
    package static let releases: URL = root.appending(path: "Tests/Releases")
}
