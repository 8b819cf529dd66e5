// Swift lets a program call the extensions in every module that its libraries import. So a program that imports only
// KVClient may use `localizedDescription`, and this import keeps it compiling. Nothing here uses Foundation, and a
// static link therefore leaves it out.
import Foundation
