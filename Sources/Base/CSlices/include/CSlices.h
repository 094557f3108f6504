// How many slices there are is decided when a program is linked.

#ifndef CSLICES_H
#define CSLICES_H

#include <stdint.h>

// How many top bits of a key hash select its slice: 14, unless CFewSlices is linked too.
extern const uint64_t cslices_bits;

#endif
