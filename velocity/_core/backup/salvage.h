/* salvage.h: reads what can be read of a damaged data directory, as a backup.
 *
 * Every operation of the log has a checksum of its own, and begins at a multiple of 8. So behind
 * damage the search goes on for the next one that holds. A single flipped bit in a segment's header
 * or in the manifest is corrected. A manifest with more damage is used as far as it can be read;
 * without one, collections have numbers for names.
 *
 * Threads: works on its arguments. It reads whole files: without the GIL.
 */
#ifndef VEL_SALVAGE_H
#define VEL_SALVAGE_H

#include "backup/backup_out.h"

/* Called for each loss: the bytes from..to of a file, or with `to` 0 all from there on. collection
 * and id: of a document that they held, or NULL. The texts last for the call. */
typedef void (*salvage_lost)(void *context, const char *path, uint64_t from, uint64_t to,
                             const char *collection, const uint8_t *id, size_t id_size);

/* Write everything to `out`, whose file, progress and error are set. VEL_E_INVALID: there is no
 * database. */
vel_status salvage_directory(const char *path, backup_out *out, salvage_lost lost, void *context);

#endif
