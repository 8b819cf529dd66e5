#include <stdlib.h>

// Many tests block a thread on the disk, which would starve concurrent tests that wait for each other. A package cannot
// give `swift test` the option --no-parallel, so this sets the default before Swift Testing starts.
__attribute__((constructor)) static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
