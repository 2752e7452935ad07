/* entropy.h: random bytes from the operating system.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_ENTROPY_H
#define VEL_PLATFORM_ENTROPY_H

#include <stddef.h>

/* Get at most 256 bytes. On failure returns false and sets errno. */
bool platform_entropy(void *to, size_t size);

#endif
