#ifndef HENGE_CLZ4_H
#define HENGE_CLZ4_H

#include <lz4.h>
#include <lz4hc.h>

// Swift cannot lay out LZ4_stream_t, whose arrays are too long for it. These take a stream as plain memory.

static inline void clz4_load_dictionary(void *stream, const void *dictionary, int size) {
    LZ4_loadDict(LZ4_initStream(stream, (size_t)LZ4_sizeofState()), (const char *)dictionary, size);
}

static inline int clz4_compress(void *stream, const void *source, int size, void *target, int capacity) {
    return LZ4_compress_fast_continue((LZ4_stream_t *)stream, (const char *)source, (char *)target, size, capacity, 1);
}

static inline void clz4_load_dictionary_hc(void *stream, const void *dictionary, int size, int level) {
    LZ4_streamHC_t *state = LZ4_initStreamHC(stream, (size_t)LZ4_sizeofStateHC());
    LZ4_resetStreamHC_fast(state, level);
    if (size > 0) LZ4_loadDictHC(state, (const char *)dictionary, size);
}

static inline int clz4_compress_hc(void *stream, const void *source, int size, void *target, int capacity) {
    return LZ4_compress_HC_continue((LZ4_streamHC_t *)stream, (const char *)source, (char *)target, size, capacity);
}

#endif
