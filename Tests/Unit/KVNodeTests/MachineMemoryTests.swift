import KVSystem
import Testing

@Suite struct MachineMemoryTests {
    private func limit(groups: String, mounts: String, _ files: [String: String]) -> Int? {
        let all = files.merging(["/proc/self/cgroup": groups, "/proc/self/mountinfo": mounts]) { $1 }
        return MachineMemory.cgroupLimit { all[$0] }
    }

    @Test func `the lowest limit of nested groups applies`() {
        let mounts = "30 20 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
        var files = ["/cg/a/b/memory.max": "max\n", "/cg/c/memory.max": "1\n"]
        #expect(limit(groups: "0::/a/b\n", mounts: mounts, files) == nil)
        files["/cg/a/memory.max"] = "500\n"
        #expect(limit(groups: "0::/a/b\n", mounts: mounts, files) == 500)
        files["/cg/a/b/memory.high"] = "400\n"
        #expect(limit(groups: "0::/a/b\n", mounts: mounts, files) == 400)
        #expect(limit(groups: "0::/\n", mounts: mounts, ["/cg/memory.max": "300\n"]) == 300)
    }

    @Test func `a version 1 container inherits the limit of a parent that it cannot see`() {
        let mounts = "31 20 0:27 /task/one /cg rw - cgroup cgroup rw,memory\n"
        let files = [
            "/cg/memory.limit_in_bytes": "9223372036854771712\n",
            "/cg/memory.stat": "cache 7\nhierarchical_memory_limit 900\nhierarchical_memsw_limit 800\n",
        ]
        #expect(limit(groups: "4:memory:/task/one\n", mounts: mounts, files) == 900)
    }

    @Test func `a version 1 container has its own group at the mount point`() {
        let mounts = """
            39 36 0:35 /docker/x /cg/cpu rw - cgroup cgroup rw,cpu
            40 36 0:36 /docker/x /cg/memory rw - cgroup cgroup rw,memory
            """
        var files = ["/cg/memory/memory.limit_in_bytes": "700\n", "/cg/cpu/memory.limit_in_bytes": "1\n"]
        #expect(limit(groups: "5:cpu:/docker/x\n4:memory:/docker/x\n0::/\n", mounts: mounts, files) == 700)
        files["/cg/memory/kv/memory.limit_in_bytes"] = "600\n"
        #expect(limit(groups: "4:memory:/docker/x/kv\n", mounts: mounts, files) == 600)
    }

    @Test func `without groups the physical memory applies`() {
        #expect(MachineMemory.cgroupLimit { _ in nil } == nil)
        #expect(MachineMemory.limitBytes ?? 0 > 64 << 20)
    }
}
