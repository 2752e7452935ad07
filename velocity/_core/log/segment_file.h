/* segment_file.h: a log segment of an open database, and reads from its file.
 *
 * The file of a sealed segment is opened on demand and kept in a cache with clock eviction, because
 * descriptors are limited and a log can have hundreds of segments. The file of an unsealed segment
 * stays open.
 *
 * Threads: segment_hold and segment_release take no lock while the file is open. The lock of
 * vel_open_files is the innermost lock.
 *
 * Ordering: setting SEGMENT_OPEN in `holds` releases the descriptor, and each hold acquires it.
 * segment_release pairs with the exchange that closes an idle file. `recently_read` is a hint.
 */
#ifndef VEL_SEGMENT_FILE_H
#define VEL_SEGMENT_FILE_H

#include "log/compressed.h"
#include "log/fileio.h"
#include "log/live_bitmap.h"

typedef struct vel_segment vel_segment;

typedef struct {
    const vel_directory *directory;
    pthread_mutex_t lock;
    vel_segment **open;       /* open files that may be closed when they have no readers */
    uint32_t count, capacity;
    uint32_t limit;           /* exceeded only while files are being read */
    uint32_t next;            /* clock hand for eviction */
    uint32_t kept_tables;     /* closed files that still have their `compressed` */
} vel_open_files;

struct vel_segment {
    uint64_t id, salt, base_seq, last_seq;
    uint64_t first;           /* log address of its first byte (log.h) */
    uint64_t end;             /* of its addresses, once another segment follows it; commit_lock */
    uint32_t kind;
    int fd;                   /* see segment_hold */
    uint8_t *map;             /* NULL once it is sealed */
    uint64_t map_size;        /* also the maximum size of the segment */
    uint64_t allocated;       /* bytes allocated to the file */
    vel_compressed *compressed;  /* owned; NULL: not compressed, or the file is closed */
    uint64_t ready;           /* bytes initialized with zeros or frames; cheap to store to */
    uint32_t chunk;           /* the largest zero-filling write beyond the tail, in bytes */
    uint64_t tail;            /* bytes in use; the size once sealed */
    uint64_t synced;          /* bytes known to be durable; owned by the sync leader */
    bool sealed;              /* truncated, durable and immutable */
    bool has_failed_frame;    /* atomic: one may lie after `tail`; set under commit_lock */
    bool on_disk;             /* header and directory entry are synced: the manifest may list it */
    struct vel_gate *helpers; /* its writers may store to `map` (log.h); commit_lock */
    vel_segment *next_obsolete; /* link in the log's `obsolete` or `retired` list */
    uint64_t retained;        /* atomic: its replaced records that snapshots refer to */
    uint64_t visited;         /* the round of compaction that wrote or skipped it; commit_lock */
    bool corrupt;             /* compaction could not read it; likewise */
    int64_t reread_at;        /* ns: when compaction retries after a read error; likewise */
    /* Bytes of all puts, of live puts (both rounded up by class_size), and of deletes.
     * commit_lock. */
    uint64_t put_bytes, live_bytes, tombstone_bytes;
    uint64_t live_count;
    int64_t max_stamp;        /* commit timestamp of its newest record */
    int64_t cleaned_stamp;    /* it has no dead record older than this timestamp; 0: unknown */
    live_bitmap *bitmap;      /* a reference, or NULL; commit_lock */
    uint32_t holds;           /* atomic reference count, | SEGMENT_OPEN while the file is open */
    uint32_t recently_read;   /* atomic: the reference bit for clock eviction */
    vel_open_files *files;    /* the cache that manages its file; NULL: the file stays open */
    char path[VEL_PATH_MAX];
};

#define SEGMENT_OPEN ((uint32_t)1 << 31)

/* Requires: no segment is in use before open_files_begin or after open_files_end. */
void open_files_begin(vel_open_files *f, const vel_directory *directory);
void open_files_end(vel_open_files *f);
/* Keep as many files open as the process limit allows, because they may be unlinked while in
 * use. */
void open_files_raise_limit(vel_open_files *f);

/* Call after opening the segment's file, before sharing it. The caller holds one reference. */
VEL_INLINE void segment_opened(vel_segment *s) { s->holds = SEGMENT_OPEN | 1; }
/* Call when the segment is sealed. Releases that reference and adds the file to the cache, which
 * may then close it. */
void segment_share(vel_segment *s, vel_open_files *f);
/* Close the file and free the segment. Requires: no reference other than its creator's. */
void segment_free(vel_segment *s);

/* Acquire a reference that keeps the file open, and `fd` and `compressed` valid, until
 * segment_release. VEL_E_IO or VEL_E_CORRUPT: the file was removed or replaced. */
vel_status segment_hold(vel_segment *s, vel_error *error);
/* Like segment_hold, but returns false instead of opening the file. */
bool segment_try_hold(vel_segment *s);
void segment_release(vel_segment *s);
/* Like file_read, at an uncompressed offset of a segment. Corruption is VEL_E_CORRUPT. */
vel_status segment_read(vel_segment *s, uint64_t offset, void *to, size_t size, size_t *got,
                        vel_error *error);
/* Like segment_read, from the operation at an address. Sets *offset to its offset in the segment.
 * With `single`, it may stop after that operation, whose checksum the caller must verify. */
vel_status segment_read_op(vel_segment *s, uint64_t address, bool single, void *to, size_t size,
                           size_t *got, uint64_t *offset, vel_error *error);

#endif
