/* write_buffer.c: see write_buffer.h. */
#include "heap/write_buffer.h"

#define PIECE_MIN 2048u
#define PIECE_MAX 65536u

void write_buffer_free(vel_write_buffer *j) {
    while (j->first) {
        write_buffer_chunk *next = j->first->next;
        free(j->first);
        j->first = next;
    }
    *j = (vel_write_buffer){0};
}

bool write_buffer_grow(vel_write_buffer *j, uint32_t size) {
    uint32_t capacity = j->last && 2 * j->last->capacity < PIECE_MAX ? 2 * j->last->capacity
                    : j->last                                ? PIECE_MAX
                                                             : PIECE_MIN;
    write_buffer_chunk *chunk = j->lost ? NULL
                                        : malloc(sizeof *chunk + capacity + WRITE_BUFFER_SLACK);
    vel_assert(size <= PIECE_MIN);
    if (!chunk) {
        j->lost = true;
        return false;
    }
    *chunk = (write_buffer_chunk){.capacity = capacity};
    if (j->last) j->last->next = chunk;
    else j->first = chunk;
    j->last = chunk;
    return true;
}
