/* random.c: see random.h. */
#include "base/random.h"

#ifdef __linux__
#include <sys/random.h>
#endif

vel_status random_bytes(void *to, size_t size, vel_error *error) {
#ifdef __linux__
    ssize_t got;
    do got = getrandom(to, size, 0);
    while (got < 0 && errno == EINTR);
    if (got == (ssize_t)size) return VEL_OK;
    return vel_fail(error, VEL_E_IO, errno, NULL, 0,
                    "cannot get random bytes from the operating system");
#else
    (void)error;
    arc4random_buf(to, size);
    return VEL_OK;
#endif
}
