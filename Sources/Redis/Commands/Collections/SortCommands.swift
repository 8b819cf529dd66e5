enum SortCommands {
    static let all: [Command] = []
}
