enum StringCommands {
    static let all: [Command] = []
}
