// A program that imports only KVClient may call Foundation's extensions, such as `localizedDescription`, because Swift
// exposes the extensions in every module that a program's libraries import. This import keeps such a program compiling.
// This module does not use Foundation, so static linking omits it.
import Foundation
