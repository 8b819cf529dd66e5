import ArgumentParser

/// Restricts a listing or a count to a range of keys.
struct RangeOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Start at this key, in byte order.", valueName: "key"))
    var start: String?

    @Option(help: ArgumentHelp("Stop before this key.", valueName: "key"))
    var end: String?

    var parameters: [(String, String?)] { [("start", start), ("end", end)] }
}
