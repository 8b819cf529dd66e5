import KVProtocols

extension ConformanceSuite {
    static let crashCases: [ConformanceCase] = [
        ConformanceCase(
            "after a power cut at any moment every acknowledged batch is there, and a beginning of the interrupted one",
            needs: .worker
        ) { store in
            try CrashRun(store).run()
        },
        ConformanceCase(
            "what a killed process left unsynced and the next one shows or builds upon survives a power cut",
            needs: .worker
        ) { store in
            try RestartAfterKill(store).run()
        },
        ConformanceCase("a node's largest batch is atomic when the power fails", needs: .worker) { store in
            try LargestBatch.check(store)
        },
    ]
}
