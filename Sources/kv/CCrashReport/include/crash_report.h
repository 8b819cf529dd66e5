/// Makes a crash print the addresses of its call stack to standard error, as a command that turns them into source lines.
/// The process then ends by the same signal, or with the status 128 plus its number if the output blocks for two seconds.
///
/// Signals that already have a handler, such as the backtracer of a debug build or a sanitizer, keep it. A stack overflow
/// prints nothing.
void kv_report_crashes(void);
