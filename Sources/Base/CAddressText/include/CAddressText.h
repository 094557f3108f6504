// inet_pton and inet_ntop, for pure targets, which must not see the socket functions of the same header.
//
// `bytes` is an address in network order: 4 bytes for IPv4, and 16 for IPv6.

#ifndef CADDRESSTEXT_H
#define CADDRESSTEXT_H

#include <stdbool.h>

// The size of the longest text, with its terminator.
#define CADDRESS_TEXT_BYTES 46

// Returns false if `text` is not an address of that family.
bool caddress_parse(bool is_v6, const char *_Nonnull text, void *_Nonnull bytes);
// `text` must have room for CADDRESS_TEXT_BYTES.
void caddress_print(bool is_v6, const void *_Nonnull bytes, char *_Nonnull text);

#endif
