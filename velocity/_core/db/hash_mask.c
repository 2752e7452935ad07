/* hash_mask.c: the bits of a hash that engines use. See engine.h. */
#include "db/engine.h"

static uint64_t hash_mask = UINT64_MAX;

void engine_hash_mask_set(uint64_t mask) { atomic_set_relaxed(&hash_mask, mask); }

uint64_t engine_hash_mask(void) { return atomic_get_relaxed(&hash_mask); }
