/* work.c: see work.h. */
#include "db/work.h"

bool work_counted;
static uint64_t examined;  /* atomic */

void work_count_start(void) { atomic_set_relaxed(&work_counted, true); }
uint64_t work_examined(void) { return atomic_get_relaxed(&examined); }
void work_add(uint64_t documents) { atomic_add_relaxed(&examined, documents); }
