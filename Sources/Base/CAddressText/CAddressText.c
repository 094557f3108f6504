#include "CAddressText.h"

#include <arpa/inet.h>

_Static_assert(CADDRESS_TEXT_BYTES == INET6_ADDRSTRLEN, "the longest text must fit");

bool caddress_parse(bool is_v6, const char *text, void *bytes) {
    return inet_pton(is_v6 ? AF_INET6 : AF_INET, text, bytes) == 1;
}

void caddress_print(bool is_v6, const void *bytes, char *text) {
    inet_ntop(is_v6 ? AF_INET6 : AF_INET, bytes, text, CADDRESS_TEXT_BYTES);
}
