// This import keeps programs compiling that import only KVClient, but call Foundation's extensions such as
// `localizedDescription`. Swift allows that if one of a program's libraries imports Foundation. This module does not
// use Foundation, so static linking omits it.
import Foundation
