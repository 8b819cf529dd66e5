import ArgumentParser

/// The `--prefix` option for commands that have no other argument, and therefore also accept the prefix as a positional
/// argument.
struct PrefixOptions: ParsableArguments {
    @Option(name: .customLong("prefix"), help: ArgumentHelp("Include only keys with this prefix.", valueName: "prefix"))
    var named: String?

    @Argument(help: ArgumentHelp("Short for --prefix.", valueName: "prefix"))
    var positional: String?

    var prefix: String? { named ?? positional }

    func validate() throws {
        guard named == nil || positional == nil else { throw ValidationError("specify only one prefix") }
        try Self.rejectEmpty(prefix)
    }

    /// Keeps an unset variable in a script from widening a command to all keys.
    static func rejectEmpty(_ prefix: String?, advice: String = "omit it to include every key") throws {
        guard prefix == "" else { return }
        throw ValidationError("the prefix is empty, possibly because a variable is unset; \(advice)")
    }
}
