enum ScriptCommands {
    static let all: [Command] = []
}
