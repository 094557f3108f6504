#include "CSlices.h"

__attribute__((weak)) const uint64_t cslices_bits = 14;
