enum StreamCommands {
    static let all: [Command] = []
}
