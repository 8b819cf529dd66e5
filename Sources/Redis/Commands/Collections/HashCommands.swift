enum HashCommands {
    static let all: [Command] = []
}
