/// How this binary was compiled.
package enum Build {
    #if DEBUG
    package static let isOptimized = false
    #else
    package static let isOptimized = true
    #endif

    /// A warning for benchmark commands to print if this binary's results would be misleading.
    package static var benchmarkWarning: String? {
        isOptimized ? nil : "this binary is unoptimized, so the results are too slow; measure with that of `make build`"
    }
}
