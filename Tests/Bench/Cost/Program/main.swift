import Glibc

// Runs the loads in a new directory, and prints the name and the number of operations of each. Tests/Bench/Cost/run
// starts it under callgrind, which dumps its counters at each call of `getppid`. Nothing else calls that function.

do {
    guard CommandLine.arguments.count == 2 else { throw Failure("usage: kv-cost DIRECTORY") }
    let cluster = try Cluster(in: CommandLine.arguments[1])
    let redis = try RedisHost(cluster)
    for load in [Load.batch, .redisSet] { try load.run(on: cluster, redis: redis) }
    _ = getppid()
    for load in Load.allCases {
        try load.run(on: cluster, redis: redis)
        _ = getppid()
    }
    for load in Load.allCases { print(load.rawValue, Load.keys) }
} catch {
    print("error: \(error)")
    exit(1)
}
