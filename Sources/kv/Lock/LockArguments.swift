import ArgumentParser

extension Lock {
    /// Parses a simple, valid `kv lock` command line without ArgumentParser. Returns `nil` for any other command line,
    /// which ArgumentParser then handles.
    ///
    /// ArgumentParser's reflection would add a fifth to the time of a short locked command, which limits how fast a
    /// lock can pass from one to the next.
    static func parseFastPath(_ arguments: [String]) -> Lock? {
        var arguments = arguments
        if arguments.count > 2, arguments[0] == "--url" {
            let subcommand = arguments.remove(at: 2)
            arguments.insert(subcommand, at: 0)
        }
        guard arguments.first == "lock", let terminatorIndex = arguments.firstIndex(of: "--") else { return nil }
        var target = TargetOptions()
        (target.url, target.requestedTimeout) = (nil, nil)
        var lock = Lock()
        (lock.name, lock.ttl, lock.wait, lock.label) = ("", defaultTTL, nil, nil)
        var remainingWords = arguments[1..<terminatorIndex]
        while let word = remainingWords.popFirst() {
            if !word.isEmpty, !word.hasPrefix("-"), lock.name.isEmpty {
                lock.name = word
                continue
            }
            guard let value = remainingWords.popFirst(), !value.hasPrefix("-") else { return nil }
            switch (word, word == "--url" ? nil : DurationArgument<Seconds>(argument: value)) {
            case ("--url", _): target.url = value
            case ("--ttl", let duration?): lock.ttl = duration
            case ("--wait", let duration?): lock.wait = duration
            default: return nil
            }
        }
        (lock.target, lock.command) = (target, Array(arguments[(terminatorIndex + 1)...]))
        do {
            try target.validate()
            try lock.validate()
        } catch {
            return nil
        }
        return lock
    }
}
