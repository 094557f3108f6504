#ifndef HENGE_CGCRYPT_H
#define HENGE_CGCRYPT_H

#include <gcrypt.h>

#endif
