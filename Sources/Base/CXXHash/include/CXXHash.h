// XXH64, from the header of libxxhash.

#ifndef CXXHASH_H
#define CXXHASH_H

#include <stdint.h>

// `bytes` may be NULL if `count` is 0.
uint64_t cxxhash64(const void *_Nullable bytes, long count, uint64_t seed);

#endif
