/// A number with a noun that has a regular plural: "1 node", "3 nodes".
package func counted(_ count: some BinaryInteger, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
