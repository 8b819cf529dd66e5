import CArguments
import Glibc

/// Puts a server's heap on transparent huge pages, which reduces TLB misses.
///
/// glibc reads its allocator settings only when a process starts, so the server re-executes itself. This code is in the
/// `kv` executable and not in the libraries, because an application that embeds a node chooses its own allocator.
enum HeapTuning {
    private static let tunablesVariable: String = "GLIBC_TUNABLES"
    private static let settings: [String] = [
        "hugetlb=1",
        // glibc calls `madvise` on a thread's arena only when it creates the arena, so all 64 MiB of the arena must be
        // mapped up front.
        "top_pad=\(64 << 20)",
        // Each arena takes at least one huge page.
        "arena_max=4",
        // Each iteration of the node's event loop allocates and frees in bursts, which the default of 7 cached chunks
        // per size cannot absorb.
        "tcache_count=256",
    ]

    /// The allocator's older environment variables, which `GLIBC_TUNABLES` would override.
    private static let legacyVariables: [String] = [
        "MALLOC_ARENA_MAX", "MALLOC_ARENA_TEST", "MALLOC_CHECK_", "MALLOC_MMAP_MAX_", "MALLOC_MMAP_THRESHOLD_",
        "MALLOC_PERTURB_", "MALLOC_TOP_PAD_", "MALLOC_TRIM_THRESHOLD_",
    ]

    /// Whether `ulimit -d` is below 1 GiB. The arenas' padding counts towards that limit, even though the padding is
    /// never touched.
    private static var hasLowDataLimit: Bool {
        var limit = rlimit()
        return getrlimit(__rlimit_resource_t(RLIMIT_DATA.rawValue), &limit) == 0 && limit.rlim_cur < 1 << 30
    }

    /// Re-executes the process with the allocator settings. Returns without doing so if the process is not a server, or
    /// already has allocator settings, whether from this function or from the user.
    static func reexecuteIfUntuned(_ arguments: some Collection<String>) {
        let existingTunables: [Substring] =
            getenv(tunablesVariable).map { String(cString: $0).split(separator: ":") } ?? []
        guard ["node", "controller"].contains(arguments.first),
            !existingTunables.contains(where: { $0.hasPrefix("glibc.malloc.") }),
            legacyVariables.allSatisfy({ getenv($0) == nil }), !hasLowDataLimit
        else { return }
        setenv(
            tunablesVariable,
            (existingTunables.map(String.init) + settings.map { "glibc.malloc.\($0)" }).joined(separator: ":"), 1)
        // If this fails, the server still works with its current heap.
        kv_execute_again()
    }
}
