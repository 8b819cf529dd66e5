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
        var rest = arguments
        while let option = rest.popFirst()?.keyword {
            switch option {
            case "nx" where mustExist != true: mustExist = false
            case "xx" where mustExist != false: mustExist = true
            case "get": returnsPrevious = true
            case "keepttl": try choose(.keep)
            default: try chooseTime(option, rest.popFirst())
            }
        }
    }

    init(getex arguments: ArraySlice<Bytes>) throws {
        var rest = arguments
        while let option = rest.popFirst()?.keyword {
            if option == "persist" { try choose(.remove) } else { try chooseTime(option, rest.popFirst()) }
        }
    }

    private mutating func chooseTime(_ option: String, _ time: Bytes?) throws {
        guard let form = ExpiryForm(option: option), let time else { throw CommandError.syntax }
        try choose(.change(form, time))
    }

    private mutating func choose(_ new: Expiry) throws {
        switch (expiry, new) {
        case (nil, _), (.keep, .keep), (.remove, .remove): expiry = new
        case (.change(let first, _), .change(let second, _)) where first == second: expiry = new
        default: throw CommandError.syntax
        }
    }
}
