/// The arguments as the system gave them to this process.
///
/// Swift's static runtime looks for them on the stack beside the environment, and finds none once a preloaded library has moved that:
/// the program would see no command, print its help and end with success.
int kv_argument_count(void);

/// NULL beyond the last one.
const char *kv_argument(int index);

/// Replaces this process with a new run of the same command, in the current environment. Returns if that fails, or if
/// the program has file capabilities: glibc may then remove variables, so each run could start another. It also
/// returns if the command was the dynamic loader itself, because the loader's options would be lost.
void kv_execute_again(void);
