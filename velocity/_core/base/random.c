/* random.c: see random.h. */
#include "base/random.h"

#include "platform/entropy.h"

vel_status random_bytes(void *to, size_t size, vel_error *error) {
    if (platform_entropy(to, size)) return VEL_OK;
    return vel_fail(error, VEL_E_IO, errno, NULL, 0,
                    "cannot get random bytes from the operating system");
}
