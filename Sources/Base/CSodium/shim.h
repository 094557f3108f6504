#ifndef HENGE_CSODIUM_H
#define HENGE_CSODIUM_H

#include <sodium.h>

#endif
