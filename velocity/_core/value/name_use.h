/* name_use.h: tracks which names of a dictionary the files of its collection need.
 *
 * Erasing a name changes only what is written to files. In memory it keeps its bytes and its number
 * until the database is closed, so nothing that has the number needs to know: an encoded write, a
 * Document, a snapshot, a compiled filter or a client. compaction/erase_names.h has the rule.
 *
 *   NAME_KEPT    the files have it
 *   NAME_UNUSED  likewise, but a search is running, and has not yet met it in the log or in a write
 *   NAME_ERASED  files get a gap in its place. A write that uses it must log it again
 *   NAME_ERASING likewise, but the manifest still has it, so it can be kept after all
 *
 * The seal is treated as one more name, NAME_SEAL. A record uses it if it has an inline name that
 * would otherwise have a number.
 *
 * Threads: a use is atomic. Only name_keep_unused may run without the engine's commit_lock.
 */
#ifndef VEL_NAME_USE_H
#define VEL_NAME_USE_H

#include "value/names.h"

#define NAME_SEAL 0u  /* in place of a number */

typedef void (*name_visitor)(void *context, uint32_t number);

/* Visit the number of each name in a body, at any depth. Returns false if it is malformed. */
bool body_visit_names(const uint8_t *body, size_t size, name_visitor visit, void *context);
/* Like body_visit_names, for only those that are not NAME_KEPT. */
bool body_visit_unkept(const uint8_t *body, size_t size, const vel_names *n, name_visitor visit,
                       void *context);
/* Whether the dictionary has all names that a valid body uses. */
bool body_names_are_known(const uint8_t *body, size_t size, const vel_names *n);

VEL_INLINE bool use_is_gap(name_use use) { return use == NAME_ERASING || use == NAME_ERASED; }

/* Whether a write can ignore the uses. */
VEL_INLINE bool names_all_kept(const vel_names *n) {
    return !(atomic_get_relaxed(&n->unused) | atomic_get_relaxed(&n->erased));
}
VEL_INLINE bool names_any_unused(const vel_names *n) { return atomic_get_relaxed(&n->unused); }

/* NAME_KEPT for a number that has no name. */
VEL_INLINE name_use name_use_of(const vel_names *n, uint32_t number) {
    if (number == NAME_SEAL) return atomic_get_relaxed(&n->seal_use);
    return number <= names_count(n) ? atomic_get_relaxed(&names_entry(n, number)->use) : NAME_KEPT;
}
/* Change the use of a name if it is `from`, and return whether it was. */
bool name_change_use(vel_names *n, uint32_t number, name_use from, name_use to);
/* name_change_use for all names up to `last`, and for the seal if that is NAMES_MAX. */
void names_change_uses(vel_names *n, uint32_t last, name_use from, name_use to);
/* Seal the dictionary, and keep the seal. */
void names_seal(vel_names *n);
/* A name_visitor for the search, whose context is the dictionary. */
void name_keep_unused(void *names, uint32_t number);

#endif
