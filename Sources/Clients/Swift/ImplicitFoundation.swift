// Swift lets a program call the extensions in every module that its libraries import. A program that imports only
// KVClient may therefore use `localizedDescription`, and this import keeps such a program compiling. Nothing here uses
// Foundation, so static linking omits it.
import Foundation
