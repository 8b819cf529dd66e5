enum SetCommands {
    static let all: [Command] = []
}
