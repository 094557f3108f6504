#include "CSerialTests.h"

#include <stdlib.h>

// Swift Testing starts all tests at once. Without optimization, those that compute then occupy its threads for so long
// that those with sockets miss their deadlines. A package cannot pass `--no-parallel`, so this sets the equivalent variable.
__attribute__((constructor)) static void run_one_test_at_a_time(void) {
#ifdef DEBUG
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
#endif
}
