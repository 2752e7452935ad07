/* pages.h: the calls on memory mappings that differ between Linux and macOS. Addresses must be
 * aligned to the page size, which is 4, 16 or 64 KiB.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_PAGES_H
#define VEL_PLATFORM_PAGES_H

#include <stddef.h>

/* Round up to a multiple of the page size. */
size_t platform_page_ceil(size_t bytes);
/* Ask for huge pages, or opt out of them. This is only a hint. */
void platform_advise_huge(void *at, size_t size, bool huge);
/* Take the page faults of writing to a range now. This is only a hint, and changes no byte. */
void platform_prefault(void *at, size_t size);
/* Return pages of a private anonymous mapping to the system. They stay mapped, and read as zeros.
 * Returns false if they were kept. */
bool platform_discard(void *at, size_t size);
/* Return the free pages of malloc's heap to the system, where malloc keeps them. */
void platform_trim_heap(void);
/* From now on, let malloc return the free end of a heap at once. glibc otherwise keeps up to 64 MiB
 * there in the heap of each thread, which platform_trim_heap does not reach. */
void platform_trim_heap_on_free(void);
/* Grow an anonymous mapping, which may move. Returns NULL if it was left as it is. */
void *platform_remap(void *at, size_t old_size, size_t size);
/* Leave a mapping out of forked children. Returns 0, or -1 with errno. */
int platform_exclude_from_fork(void *at, size_t size);
/* Create shared memory that no holder of its descriptor can resize. Returns the descriptor, or -1,
 * as it always does on macOS. */
int platform_open_sealed(size_t size);

#endif
