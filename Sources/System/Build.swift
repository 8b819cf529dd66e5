/// How this binary was compiled.
package enum Build {
    #if DEBUG
    package static let isOptimized = false
    #else
    package static let isOptimized = true
    #endif

    /// What a command that measures says about this binary, if its results would mislead.
    package static var warning: String? {
        isOptimized ? nil : "this binary is unoptimized, so the results are too slow; measure with that of `make build`"
    }
}
