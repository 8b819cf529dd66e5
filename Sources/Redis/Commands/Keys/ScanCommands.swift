enum ScanCommands {
    static let all: [Command] = []
}
