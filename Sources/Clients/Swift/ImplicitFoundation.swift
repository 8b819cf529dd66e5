// Swift makes a module's extensions visible to a program if any of the program's libraries imports that module. A
// program that imports only KVClient may therefore call Foundation's extensions, such as `localizedDescription`. This
// import keeps such a program compiling. KVClient's own code uses only FoundationEssentials, so static linking omits
// the rest of Foundation.
import Foundation
