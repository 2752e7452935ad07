/* run_journal.c: sorts a journal into a run. See run.h. */
#include "base/radix.h"
#include "base/xxh3.h"
#include "runs/run.h"

#define STRINGS_AHEAD 8u    /* are being fetched while one is written */
#define RECENT_MAX 65536u   /* keys that came, which are looked for when one goes */
#define TRIED 32768u        /* entries, after which it is known whether that pays */

_Static_assert(JOURNAL_SLACK >= RUN_SLACK && JOURNAL_SLACK >= STRING_SLACK, "read in place");

VEL_INLINE bool are_equal(const uint8_t *a, const uint8_t *b) {
    uint32_t size = load_u32(a);
    return load_u32(b) == size && run_keys_share(a + 4, size, b + 4, size) == size;
}

/* An item for each entry, with the address of its string. */
static void gather(const vel_journal *j, radix_item *item) {
    for (const journal_piece *piece = j->first; piece; piece = piece->next)
        for (uint32_t at = 0; at < piece->used; at += 5 + load_u32(piece->bytes + at + 1))
            *item++ = (radix_item){0, (uintptr_t)(piece->bytes + at + 1)};
}

/* Take out keys that came and went soon after, as most do in a queue: that costs a fraction of
 * sorting them. `recent` has room for `count` items. Returns how many are left. */
static size_t cancel_pairs(radix_item *items, radix_item *recent, size_t count) {
    size_t places = RECENT_MAX, pairs = 0, left = 0;
    while (places > count) places /= 2;
    memset(recent, 0, places * sizeof *recent);
    for (size_t i = 0; i < count && (i != TRIED || pairs > TRIED / 32); i++) {
        const uint8_t *string = radix_string(NULL, items[i].value);
        uint64_t hash = xxh3_64(string + 4, load_u32(string), 0) | (uint64_t)1 << 63;
        radix_item *came = &recent[hash & (places - 1)];
        if (string[-1]) {
            *came = (radix_item){hash, i};
        } else if (came->key == hash &&
                   are_equal(string, radix_string(NULL, items[came->value].value))) {
            items[i].value = items[came->value].value = came->key = 0;
            pairs++;
        }
    }
    for (size_t i = 0; i < count; i++)
        if (items[i].value) items[left++] = items[i];
    return left;
}

/* Write the keys that came or went in the end. */
static vel_status write_sums(run_writer *w, const radix_item *items, size_t count,
                             vel_error *error) {
    vel_status status = VEL_OK;
    for (size_t i = 0, next; i < count && !status; i = next) {
        const uint8_t *string = radix_string(NULL, items[i].value);
        uint32_t size = load_u32(string);
        int sum = string[-1] ? 1 : -1;
        for (next = i + 1; next < count; next++) {
            if (next + STRINGS_AHEAD < count)
                __builtin_prefetch(radix_string(NULL, items[next + STRINGS_AHEAD].value));
            const uint8_t *other = radix_string(NULL, items[next].value);
            if (!are_equal(string, other)) break;
            sum += other[-1] ? 1 : -1;
        }
        vel_assert(sum >= -1 && sum <= 1);
        if (sum) status = run_write(w, string + 4, size, sum > 0, error);
    }
    return status;
}

vel_status run_write_journal(run_writer *w, const vel_journal *j, vel_error *error) {
    vel_buffer room = {0};
    if (buffer_reserve(&room, 2 * j->count * sizeof(radix_item))) return VEL_E_NOMEM;
    radix_item *items = (radix_item *)(void *)room.data;
    gather(j, items);
    size_t count = cancel_pairs(items, items + j->count, j->count);
    radix_sort_strings(NULL, items, items + count, count);
    vel_status status = write_sums(w, items, count, error);
    buffer_free(&room);
    return status;
}
