/* lifeline.h: ends a process group together with the process that has started it.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_LIFELINE_H
#define VEL_PLATFORM_LIFELINE_H

/* Wait until no process can write to a pipe, and then kill the caller's process group. The parent
 * must hold the other end. */
void platform_kill_group_at_end(int fd);

#endif
