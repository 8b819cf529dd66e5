/// One object of a validated configuration, with all defaults. Reading a setting that it lacks is a programming error.
struct EffectiveSettings: Hashable, Sendable {
    let node: JSONNode

    /// The value of a setting that may be absent.
    subscript(name: String) -> JSONNode.Value? { node.member(name)?.value }

    func integer(_ name: String) -> Int { read(name) { $0.value.integer } }
    func duration(_ name: String) -> Duration { .milliseconds(integer(name)) }
    func boolean(_ name: String) -> Bool { read(name) { $0.value.boolean } }
    func string(_ name: String) -> String { read(name) { $0.value.string } }
    func strings(_ name: String) -> [String] { read(name) { $0.value.elements.compactMap(\.value.string) } }
    func address(_ name: String) -> NetworkAddress { read(name) { $0.value.string.flatMap { NetworkAddress($0) } } }
    func object(_ name: String) -> Self { read(name, Self.init) }
    func objects(_ name: String) -> [Self] { read(name) { $0.value.elements.map(Self.init) } }

    func word<Word: RawRepresentable<String>>(_ name: String) -> Word {
        read(name) { $0.value.string.flatMap(Word.init) }
    }

    private func read<Value>(_ name: String, _ convert: (JSONNode) -> Value?) -> Value {
        guard let value = node.member(name).flatMap(convert) else {
            preconditionFailure("the schema does not guarantee a value of type \(Value.self) for \(name)")
        }
        return value
    }
}
