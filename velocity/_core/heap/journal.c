/* journal.c: see journal.h. */
#include "heap/journal.h"

#define PIECE_MIN 2048u
#define PIECE_MAX 65536u

void journal_free(vel_journal *j) {
    while (j->first) {
        journal_piece *next = j->first->next;
        free(j->first);
        j->first = next;
    }
    *j = (vel_journal){0};
}

bool journal_grow(vel_journal *j, uint32_t size) {
    uint32_t room = j->last && 2 * j->last->room < PIECE_MAX ? 2 * j->last->room
                    : j->last                                ? PIECE_MAX
                                                             : PIECE_MIN;
    journal_piece *piece = j->lost ? NULL : malloc(sizeof *piece + room + JOURNAL_SLACK);
    vel_assert(size <= PIECE_MIN);
    if (!piece) {
        j->lost = true;
        return false;
    }
    *piece = (journal_piece){.room = room};
    if (j->last) j->last->next = piece;
    else j->first = piece;
    j->last = piece;
    return true;
}
