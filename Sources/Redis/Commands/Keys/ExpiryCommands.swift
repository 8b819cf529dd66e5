enum ExpiryCommands {
    static let all: [Command] = []
}
