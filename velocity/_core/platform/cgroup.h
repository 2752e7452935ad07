/* cgroup.h: the memory of one control group, in cgroup v1 or v2. `group` is its directory, which
 * py/platform/cgroup.py finds. A file that is missing, unreadable or malformed gives no figure.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_CGROUP_H
#define VEL_PLATFORM_CGROUP_H

#include <stdint.h>

/* Set *bytes to the memory that the kernel cannot discard. Returns false if that is unknown. */
bool platform_cgroup_used(const char *group, uint64_t *bytes);
/* The bytes that the group can still take, in memory and in swap, before the kernel kills one of
 * its processes. UINT64_MAX if there is no such limit, or no figure. */
uint64_t platform_cgroup_left(const char *group);

#endif
