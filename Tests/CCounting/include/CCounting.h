// Counts a process's allocations and Swift's retains and releases. For tests only: linking it replaces those functions.

#ifndef CCOUNTING_H
#define CCOUNTING_H

struct ccounting_counts {
    // Calls of malloc, calloc, realloc and their aligned variants.
    unsigned long allocations;
    // Calls of swift_retain and swift_release for an object, including their _n variants.
    unsigned long references;
};

// Starts counting from 0 on the calling thread.
void ccounting_start(void);
// Returns the calling thread's counts.
struct ccounting_counts ccounting_stop(void);

// The retains and releases of the objects of one class.
struct ccounting_class {
    // The class's metadata; null for the boxes of closures and captured variables.
    const void *metadata;
    unsigned long references;
};

enum { CCOUNTING_CLASSES_MAX = 256 };

// Starts counting from 0 on all threads of workers.
void ccounting_start_workers(void);
// Stops that, and returns their allocations.
unsigned long ccounting_stop_workers(void);
// One of the CCOUNTING_CLASSES_MAX results of that. An unused one has no references.
struct ccounting_class ccounting_worker_class(int index);

#endif
