#include "CXXHash.h"

// The header then has the whole implementation, so the program needs no libxxhash at run time.
#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t cxxhash64(const void *bytes, long count, uint64_t seed) { return XXH64(bytes, (size_t)count, seed); }
