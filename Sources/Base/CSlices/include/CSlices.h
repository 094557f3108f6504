// How many slices there are is decided when a program is linked.

#ifndef CSLICES_H
#define CSLICES_H

#include <stdint.h>

// How many top bits of a key hash tell its slice: 14, but where CFewSlices is linked too.
extern const uint64_t cslices_bits;

#endif
