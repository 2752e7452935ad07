/* epoch.c: see epoch.h.
 *
 * Safety argument. A writer (1) removes every published reference to a block and retires it. Later,
 * under the same commit lock, a reclamation (2) advances epoch_now from e to e + 1 and labels the
 * blocks retired since the previous reclamation with e, (3) executes a barrier on every thread of
 * the process, (4) reads the pins, and frees the blocks whose label is below all of them (an
 * unpinned slot counts as infinity). For any reader, one of these holds:
 *   - Its pin was not visible at (4). Then the store of the pin followed the barrier in the reader,
 *     and so did every later load: the reader sees (1) and cannot find the block.
 *   - Its pin was visible and at most the label: the block is not freed.
 *   - Its pin was visible and above the label. It loaded, with acquire ordering, an epoch_now
 *     written by (2) or by a later advance, so it sees (1).
 * The label is set in (2), not at retirement: with several engines in one domain, the value of
 * epoch_now that a retiring writer reads orders nothing, because another engine may advance it
 * before this writer's unlinking store is visible. Only the writer's own advance orders its
 * unlinking. A reader may load epoch_now long before its pin becomes visible. That only makes the
 * pin older.
 *
 * The barrier is membarrier(2), which reduces a pin to a plain store. If it is unavailable, or all
 * pins are known to include a fence, the barrier is a local fence (the two fences provide the
 * ordering of Dekker's algorithm). ThreadSanitizer does not model membarrier, so it uses fences.
 */
#include "heap/epoch.h"

#include <sched.h>

#include "base/latch.h"
#include "platform/threads.h"

#define COLLECT_COUNT 128             /* retired blocks between reclamations */
#define COLLECT_BYTES (1u << 20)      /* retired bytes between reclamations */
#define RING_KEEP 1024                /* an empty ring with a larger capacity is freed */

uint64_t epoch_now = 1;
bool epoch_needs_fence = true;
epoch_slot epoch_gil_slot;
uint64_t fork_generation = 1;

static epoch_slot slots[EPOCH_SLOTS_MAX];
static uint32_t slots_high;           /* slots from here on were never taken */
static __thread uint32_t slot_hint;   /* the slot that this thread took last */
static __thread epoch_slot *slot_own; /* free-threaded builds: held until the thread exits */
static pthread_key_t slot_own_key;
static pthread_once_t init_once = PTHREAD_ONCE_INIT;

/* all_fenced: every pin that another thread may be setting includes its own fence. */
static void barrier(bool all_fenced) {
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    if (!epoch_needs_fence && !all_fenced) platform_barrier();
}

/* Only the forking thread survives in the child; the pins of the others would never be released. */
static void fork_child(void) {
    for (uint32_t i = 0; i < slots_high; i++) {
        slots[i].epoch = 0;
        slots[i].taken = slot_own == &slots[i];
    }
    epoch_gil_slot.epoch = 0;
    fork_generation++;
    if (!epoch_needs_fence && !platform_barrier_register()) epoch_needs_fence = true;
}

static void thread_end(void *slot) { atomic_set_release(&((epoch_slot *)slot)->taken, 0); }

static void init(void) {
    epoch_needs_fence = !platform_barrier_register();
    pthread_key_create(&slot_own_key, thread_end);
    pthread_atfork(NULL, NULL, fork_child);
}

void epoch_init(void) { pthread_once(&init_once, init); }

/* slots_high is raised before the slot is first pinned, so by the argument above a reclamation that
 * misses the new bound is ordered before that pin. */
static void slots_raise(uint32_t high) {
    uint32_t seen = atomic_get_relaxed(&slots_high);
    while (seen < high && !__atomic_compare_exchange_n(&slots_high, &seen, high, false,
                                                       __ATOMIC_SEQ_CST, __ATOMIC_RELAXED)) {}
}

static bool slot_try(uint32_t at) {
    uint32_t free = 0;
    return !atomic_get_relaxed(&slots[at].taken) &&
           __atomic_compare_exchange_n(&slots[at].taken, &free, 1, false, __ATOMIC_ACQUIRE,
                                       __ATOMIC_RELAXED);
}

static epoch_slot *slot_take(void) {
    if (slot_try(slot_hint)) {
        slots_raise(slot_hint + 1);
        return &slots[slot_hint];
    }
    for (;;) {
        for (uint32_t at = 0; at < EPOCH_SLOTS_MAX; at++) {
            if (!slot_try(at)) continue;
            slots_raise(at + 1);
            slot_hint = at;
            return &slots[at];
        }
        sched_yield();
    }
}

#ifdef VEL_FREE_THREADED
epoch_slot *epoch_slot_attached(void) {
    if (vel_unlikely(!slot_own)) {
        slot_own = slot_take();
        pthread_setspecific(slot_own_key, slot_own);
    }
    return slot_own;
}
#endif

epoch_slot *epoch_pin_take(void) {
    epoch_slot *slot = slot_take();
    epoch_pin_fenced(slot);
    return slot;
}

void epoch_pin_give(epoch_slot *slot) {
    epoch_unpin(slot);
    atomic_set_release(&slot->taken, 0);
}

/* Advance the epoch and execute the barrier. Returns the new epoch: a reader that is pinned at it
 * or later sees all prior stores. */
static uint64_t epoch_advance(bool all_fenced) {
    uint64_t next = __atomic_add_fetch(&epoch_now, 1, __ATOMIC_SEQ_CST);
    barrier(all_fenced);
    return next;
}

static uint64_t pin_oldest(void) {
    uint64_t oldest = atomic_get_acquire(&epoch_gil_slot.epoch);
    if (!oldest) oldest = UINT64_MAX;
    uint32_t high = atomic_get_acquire(&slots_high);
    for (uint32_t i = 0; i < high; i++) {
        uint64_t pin = atomic_get_acquire(&slots[i].epoch);
        if (pin && pin < oldest) oldest = pin;
    }
    return oldest;
}

void epoch_wait(void) {
    assert_may_block();
    uint64_t now = epoch_advance(false);
    for (uint32_t i = 0; pin_oldest() < now; i++) spin_backoff(i);
}

/* The limbo list. Labels never decrease from head to tail, so reclamation stops at the first block
 * that cannot be freed. */

static epoch_item *limbo_item(const epoch_limbo *limbo, uint64_t at) {
    return &limbo->items[at & (limbo->capacity - 1)];
}

uint64_t epoch_collect(epoch_limbo *limbo, vel_slab *slab) {
    if (limbo->head != limbo->tail) {
        uint64_t now = epoch_advance(limbo->attached);
        for (uint64_t at = limbo->tail; at-- > limbo->head && !limbo_item(limbo, at)->epoch;)
            limbo_item(limbo, at)->epoch = now - 1;
        uint64_t oldest = pin_oldest();
        while (limbo->head != limbo->tail && limbo_item(limbo, limbo->head)->epoch < oldest) {
            vel_ref ref = limbo_item(limbo, limbo->head++)->ref;
            limbo->bytes -= slab_block_size(slab, ref);
            slab_free(slab, ref);
        }
    }
    uint64_t left = limbo->tail - limbo->head;
    if (!left && limbo->capacity > RING_KEEP) epoch_limbo_free(limbo);
    /* Back off, so that a long-lived pin does not make every retirement rescan the list. */
    limbo->next_collect = left + (left > COLLECT_COUNT ? left : COLLECT_COUNT);
    limbo->next_collect_bytes =
        limbo->bytes + (limbo->bytes > COLLECT_BYTES ? limbo->bytes : COLLECT_BYTES);
    return left;
}

static bool limbo_grow(epoch_limbo *limbo) {
    uint64_t count = limbo->tail - limbo->head;
    uint64_t capacity = limbo->capacity ? limbo->capacity * 2 : 2 * COLLECT_COUNT;
    epoch_item *items = malloc(capacity * sizeof *items);
    if (!items) return false;
    for (uint64_t i = 0; i < count; i++) items[i] = *limbo_item(limbo, limbo->head + i);
    free(limbo->items);
    limbo->items = items;
    limbo->capacity = capacity;
    limbo->head = 0;
    limbo->tail = count;
    return true;
}

/* Fast check that no reader can have a reference to any block that is already unlinked. */
static bool nobody_pinned(const epoch_limbo *limbo) {
    if (vel_unlikely(!limbo->attached || limbo->head != limbo->tail)) return false;
    /* All pins include a fence, so a fence here makes them all visible. If no thread is pinned, any
     * later pin sees that the blocks are unlinked. */
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    return pin_oldest() == UINT64_MAX;
}

static VEL_ONE_COPY void limbo_add(epoch_limbo *limbo, vel_slab *slab, vel_ref ref) {
    if (vel_unlikely(limbo->tail - limbo->head == limbo->capacity) && !limbo_grow(limbo)) {
        epoch_wait();
        epoch_collect(limbo, slab);
        slab_free(slab, ref);
        return;
    }
    *limbo_item(limbo, limbo->tail++) = (epoch_item){.ref = ref, .epoch = 0};
    limbo->bytes += slab_block_size(slab, ref);
    if (!limbo->next_collect) {
        limbo->next_collect = COLLECT_COUNT;
        limbo->next_collect_bytes = COLLECT_BYTES;
    }
    if (limbo->tail - limbo->head >= limbo->next_collect ||
        limbo->bytes >= limbo->next_collect_bytes)
        epoch_collect(limbo, slab);
}

void epoch_retire(epoch_limbo *limbo, vel_slab *slab, vel_ref ref) {
    if (vel_likely(nobody_pinned(limbo))) slab_free(slab, ref);
    else limbo_add(limbo, slab, ref);
}

void epoch_retire_group(epoch_limbo *limbo, vel_slab *slab, epoch_group *group) {
    bool free_now = group->count && nobody_pinned(limbo);
    for (uint32_t i = 0; i < group->count; i++) {
        if (free_now) slab_free(slab, group->refs[i]);
        else limbo_add(limbo, slab, group->refs[i]);
    }
    group->count = 0;
}

void epoch_limbo_free(epoch_limbo *limbo) {
    free(limbo->items);
    *limbo = (epoch_limbo){.attached = limbo->attached};
}
