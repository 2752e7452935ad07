/* write_buffer.c: see write_buffer.h. */
#include "heap/write_buffer.h"

#define CHUNK_MIN 2048u
#define CHUNK_MAX 65536u

void write_buffer_free(vel_write_buffer *b) {
    while (b->first) {
        write_buffer_chunk *next = b->first->next;
        free(b->first);
        b->first = next;
    }
    *b = (vel_write_buffer){0};
}

bool write_buffer_grow(vel_write_buffer *b, uint32_t size) {
    uint32_t capacity = b->last && 2 * b->last->capacity < CHUNK_MAX ? 2 * b->last->capacity
                    : b->last                                ? CHUNK_MAX
                                                             : CHUNK_MIN;
    write_buffer_chunk *chunk = b->lost ? NULL
                                        : malloc(sizeof *chunk + capacity + WRITE_BUFFER_SLACK);
    vel_assert(size <= CHUNK_MIN);
    if (!chunk) {
        b->lost = true;
        return false;
    }
    *chunk = (write_buffer_chunk){.capacity = capacity};
    if (b->last) b->last->next = chunk;
    else b->first = chunk;
    b->last = chunk;
    return true;
}
