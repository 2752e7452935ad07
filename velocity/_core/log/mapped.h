/* mapped.h: recovery from failed writes to memory-mapped files.
 *
 * Copy-on-write file systems write each change to a new block: btrfs always does, and XFS does
 * after a reflink copy. Preallocation guarantees nothing there. When such a disk is full, a store
 * to a mapped page fails and the kernel raises SIGBUS, which terminates the process. The signal is
 * also raised if another program truncates the file, or if the disk fails.
 *
 * This module handles the signal. It maps a private page over the failed one, so that the store
 * completes, and flags the mapping. A writer checks mapped_lost before it relies on its writes,
 * which costs one relaxed load in the normal case. file_remap (fileio.h) restores the file's pages.
 *
 * Signals for other addresses are forwarded to the previous handler. If the program installs a
 * handler later, this one is reinstalled in front of it when the next file is mapped.
 *
 * Thread-safe; no thread may write to a mapping while it is restored.
 *
 * Ordering: the handler runs in the writing thread, so a compiler fence keeps the check after the
 * stores. It sets the flag before it replaces the page, to which other threads then store without
 * a fault. It skips a mapping that is being registered, which cannot be the faulting one.
 */
#ifndef VEL_MAPPED_H
#define VEL_MAPPED_H

#include "base/base.h"

/* Register a mapping. VEL_OK or VEL_E_NOMEM. Call mapped_end before unmapping it. */
vel_status mapped_begin(uint8_t *map, uint64_t size);
void mapped_end(const uint8_t *map);

extern uint32_t mapped_losses; /* atomic: mappings with a failed write, not yet restored */
bool mapped_is_lost(const uint8_t *map);
/* Whether a write to this mapping failed to reach its file. */
VEL_INLINE bool mapped_lost(const uint8_t *map) {
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    return vel_unlikely(atomic_get_relaxed(&mapped_losses)) && mapped_is_lost(map);
}
/* Whether a page of any mapping has been replaced, or is being replaced. */
bool mapped_ever_lost(void);
/* Clear the flag after the file has been remapped. */
void mapped_restored(const uint8_t *map);

#endif
