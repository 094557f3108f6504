// Counts a process's allocations and Swift's retains and releases. For tests only: linking it replaces malloc.

#ifndef CCOUNTING_H
#define CCOUNTING_H

struct ccounting_counts {
    // Calls of malloc, calloc, realloc and their aligned variants.
    unsigned long allocations;
    // Calls of swift_retain and swift_release for an object, including their _n variants.
    unsigned long references;
};

// Starts counting from 0 on the calling thread. Do not use it around strings: the runtime's hook mistakes the bits of a
// short string for an object (Swift 6.3).
void ccounting_start(void);
// Stops counting and returns the counts.
struct ccounting_counts ccounting_stop(void);

#endif
