/* entropy.c: see entropy.h. */
#define _GNU_SOURCE
#include "platform/entropy.h"

#include <errno.h>
#include <sys/types.h>
#include <sys/random.h>

bool platform_entropy(void *to, size_t size) {
#ifdef __linux__
    ssize_t got;
    do got = getrandom(to, size, 0);
    while (got < 0 && errno == EINTR);
    return got == (ssize_t)size;
#else
    return !getentropy(to, size);
#endif
}
