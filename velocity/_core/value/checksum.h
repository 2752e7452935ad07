/* checksum.h: the checksum of a document, for comparing the replicas of a cluster.
 *
 * It covers the id, the version, the times and the fields in their order. It does not depend on the
 * name dictionary or on the width of a container's size, which differ between databases. Nodes of
 * different releases compare it, so it never changes.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_CHECKSUM_H
#define VEL_CHECKSUM_H

#include "value/names.h"
#include "value/record.h"

/* Requires: a trusted record, whose body uses `names`. */
uint64_t record_checksum(const vel_record *r, const vel_names *names);

#endif
