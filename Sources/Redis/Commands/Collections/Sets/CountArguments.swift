extension Bytes {
    /// Parses a count.
    /// - Throws: `error` if the argument is not an integer or is less than `minimum`.
    func parseCount(atLeast minimum: Int, or error: @autoclosure () -> CommandError) throws -> Int {
        guard let number = asInteger, number >= minimum else { throw error() }
        return Int(number)
    }
}
