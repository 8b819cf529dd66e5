enum ListCommands {
    static let all: [Command] = []
}
