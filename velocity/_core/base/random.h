/* random.h: random bytes from the operating system.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_RANDOM_H
#define VEL_RANDOM_H

#include "base/base.h"

/* Fill `to`. VEL_OK or VEL_E_IO. Requires: at most 256 bytes. */
vel_status random_bytes(void *to, size_t size, vel_error *error);

#endif
