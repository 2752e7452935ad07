/* erase_names.h: removes the field names that nothing uses from the manifest and later backups.
 *
 * The rule: *the files define every name that an operation in the log mentions*. A name is erased
 * only if none does, and a write that uses an erased name logs it again in its own frame
 * (write/defines.h). The dictionary in memory does not change (value/name_use.h).
 *
 * 1. All logged names are marked unused, under commit_lock. From now on, a write keeps its names.
 * 2. A pass of compaction seals the earlier writes, and removes the dead records and the defines.
 * 3. A search of the sealed segments keeps the names of all their records and defines. That covers
 *    the change history, and every record that a recovery can read.
 * 4. The remaining names are erased, under commit_lock, and the manifest is stored. If that
 *    fails and leaves the old one, they are kept.
 *
 * After a crash, either manifest and the defines in the log therefore have all names of the log.
 * The next open forgets the erased names, so one of them may then get another number or be inline,
 * and its number may go to another name. Only three things outlive an open and have numbers:
 *
 *   - Earlier backups. A record of theirs with an erased name is dead by the time of the next one,
 *     whose dictionary is the one that a restore uses.
 *   - Clients. They discard their dictionaries when the server restarts. Nodes of a cluster have
 *     separate dictionaries, and the Raft log has no numbers of those.
 *   - Read-only processes. Step 4 is skipped while there is one (log/readers.h), so none ever knows
 *     an erased name. It is also skipped during a backup, which may still write removed records.
 *
 * Threads: as for pass.h.
 */
#ifndef VEL_ERASE_NAMES_H
#define VEL_ERASE_NAMES_H

#include "compaction/pass.h"

/* Like pass_run, and erase the names that are then unused. Requires: `demand` has DEMAND_ALL. */
vel_status erase_names_with_pass(vel_engine *e, unsigned demand, pass_result *result,
                                 vel_error *error);

#endif
