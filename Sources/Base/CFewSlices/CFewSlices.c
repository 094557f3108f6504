#include "CFewSlices.h"

#include <stdint.h>

// Takes the place of the weak one in CSlices.
extern const uint64_t cslices_bits;
const uint64_t cslices_bits = 10;
