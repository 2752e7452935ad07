/* salvage.h: writes the readable contents of a corrupt data directory as a backup.
 *
 * Every operation in the log has its own checksum and begins at a multiple of 8, so after a corrupt
 * region the scan resumes at the next valid operation. A single flipped bit in a segment header or
 * in the manifest is corrected. A manifest with more corruption is used as far as it is readable;
 * without a manifest, collections are named after their ids.
 *
 * Threads: works on its arguments. It reads whole files: without the GIL.
 */
#ifndef VEL_SALVAGE_H
#define VEL_SALVAGE_H

#include "backup/backup_out.h"

/* Called for each loss: bytes from..to of a file, or all from `from` on if `to` is 0. collection
 * and id: a document in that range, or NULL. The strings are valid only during the call. */
typedef void (*salvage_lost)(void *context, const char *path, uint64_t from, uint64_t to,
                             const char *collection, const uint8_t *id, size_t id_size);

/* Write everything to `out`, whose file, progress and error are set. VEL_E_INVALID: there is no
 * database. */
vel_status salvage_directory(const char *path, backup_out *out, salvage_lost lost, void *context);

#endif
