#include "CFewSlices.h"

#include <stdint.h>

// Overrides the weak symbol in CSlices.
extern const uint64_t cslices_bits;
const uint64_t cslices_bits = 10;
