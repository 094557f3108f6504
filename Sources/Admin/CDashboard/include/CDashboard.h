// The dashboard's files, from the directory Files, as constants in the program.
//
// SwiftPM's `embedInCode` is not used: its Swift array literals take ten times as long to compile.

#ifndef CDASHBOARD_H
#define CDASHBOARD_H

#include <stddef.h>

typedef struct {
    // Where the admin port serves it, such as "/page.js".
    const char *_Nonnull path;
    const char *_Nonnull content_type;
    // `count` bytes, without a terminating zero.
    const unsigned char *_Nonnull bytes;
    size_t count;
} cdashboard_file;

extern const cdashboard_file *_Nonnull const cdashboard_files;
extern const size_t cdashboard_file_count;

#endif
