enum BitCommands {
    static let all: [Command] = []
}
