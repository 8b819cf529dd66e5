/// The options of SET and GETEX. An option may repeat, but may not contradict an earlier option.
struct SetOptions {
    enum Expiry {
        case keep
        case remove
        /// A new expiry. The time is not parsed yet, because syntax errors take precedence.
        case change(ExpiryForm, Bytes)
    }

    /// Whether the key must exist: `true` for XX, `false` for NX, and `nil` for neither.
    private(set) var mustExist: Bool?
    private(set) var returnsPrevious = false
    private(set) var expiry: Expiry?

    init(set arguments: ArraySlice<Bytes>) throws {
        var remaining = arguments
        while let option = remaining.popFirst()?.keyword {
            switch option {
            case "nx" where mustExist != true: mustExist = false
            case "xx" where mustExist != false: mustExist = true
            case "get": returnsPrevious = true
            case "keepttl": try setExpiry(.keep)
            default: try setExpiryTime(option, remaining.popFirst())
            }
        }
    }

    init(getex arguments: ArraySlice<Bytes>) throws {
        var remaining = arguments
        while let option = remaining.popFirst()?.keyword {
            if option == "persist" { try setExpiry(.remove) } else { try setExpiryTime(option, remaining.popFirst()) }
        }
    }

    private mutating func setExpiryTime(_ option: String, _ time: Bytes?) throws {
        guard let form = ExpiryForm(option: option), let time else { throw CommandError.syntax }
        try setExpiry(.change(form, time))
    }

    private mutating func setExpiry(_ new: Expiry) throws {
        switch (expiry, new) {
        case (nil, _), (.keep, .keep), (.remove, .remove): expiry = new
        case (.change(let first, _), .change(let second, _)) where first == second: expiry = new
        default: throw CommandError.syntax
        }
    }
}
