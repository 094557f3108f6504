#ifndef HENGE_CGCRYPT_H
#define HENGE_CGCRYPT_H

#include <gcrypt.h>

// Initializes the library; returns whether it works. Unless that is finished, threads race its self-tests in FIPS mode.
static inline int cgcrypt_start(void) {
    return gcry_check_version(NULL) != NULL && gcry_control(GCRYCTL_DISABLE_SECMEM, 0) == 0
        && gcry_control(GCRYCTL_INITIALIZATION_FINISHED, 0) == 0;
}

#endif
