/* entries.h: scans the indexes of a queue. Threads and results: as in queue.h. */
#ifndef VEL_QUEUE_ENTRIES_H
#define VEL_QUEUE_ENTRIES_H

#include "queue/queue.h"
#include "value/value_key.h"

/* Bytes of the key of a topic or of a job's key. One of 255 bytes fits even if each is escaped. */
#define PART_SIZE_MAX 512u
#define NO_PREFIX ((job_bytes){(const uint8_t *)"", 0})

enum { PART_STATE, PART_TOPIC, PART_PRIORITY, PART_DUE };  /* of an entry of queue_topics */

typedef struct {
    index_cursor cursor;
    job_bytes key;  /* of the current entry */
    uint64_t hash;
    size_t prefix_size;
    uint32_t examined;
    uint8_t from[INDEX_KEY_MAX + INDEX_AFTER], to[INDEX_KEY_MAX + INDEX_AFTER];
} entries;

/* A string as a part of an entry. */
typedef struct {
    job_bytes key;
    uint8_t bytes[PART_SIZE_MAX];
} text_part;
/* Returns false if the value is no string, or too long. */
bool text_part_open(text_part *part, value_parts text);
/* Write a state as a part of an entry, and return its size. */
size_t state_part_write(uint8_t *to, const char *state);

/* Scan the entries that begin with a prefix. */
void entries_open(entries *s, vel_index *ix, job_bytes prefix);
/* Likewise, if an int from `low` to `high` follows a prefix of at most a key and a state. */
void entries_open_range(entries *s, vel_index *ix, job_bytes prefix, int64_t low, int64_t high);
/* Scan the documents in a state, and in a topic unless that is NO_PREFIX. */
void entries_open_state(entries *s, vel_queue *q, const char *state, job_bytes topic);
vel_status entries_next(entries *s, vel_queue *q);
/* Read the document of the current entry, if it passes a test. Equal entries have another order on
 * each node, so a replica reads the one with the lowest id, sets s->hash, and skips the others. */
vel_status entries_read_current(entries *s, vel_queue *q, job_test test, const void *context,
                                found_job *out);
/* Read the next document that passes a test. */
vel_status entries_read(entries *s, vel_queue *q, job_test test, const void *context,
                        found_job *out);
/* Continue after all entries that begin with this prefix. */
void entries_skip(entries *s, job_bytes prefix);

/* These three read the current entry. */
job_bytes entries_part(const entries *s, int part);
/* Its parts up to and including this one. */
job_bytes entries_through(const entries *s, int part);
/* INT64_MAX unless the part is a number that is not negative. */
int64_t entries_time(const entries *s, int part);

#endif
