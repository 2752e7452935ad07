/* step_work.h: the unit in which a build or a check that advances in steps measures its work.
 *
 * One unit is a small document. It depends on the documents alone, so replicas that are granted the
 * same work advance equally.
 *
 * Threads: any.
 */
#ifndef VEL_STEP_WORK_H
#define VEL_STEP_WORK_H

#include "base/base.h"

#define STEP_WORK_BYTES 1024u  /* of records or index entries, which count as one more document */

VEL_INLINE uint64_t step_work(uint64_t documents, uint64_t bytes) {
    return documents + bytes / STEP_WORK_BYTES;
}

#endif
