/* segment_file.h: a segment of the log in an open database, and reading from its file.
 *
 * The file of a sealed segment is opened when it is read. It stays open until other files are read
 * more often, because a process may open only few files, and a log has hundreds. The file of a
 * segment that is written stays open.
 *
 * Threads: segment_hold and segment_release take no lock while the file is open. The lock of
 * vel_open_files is the innermost one.
 */
#ifndef VEL_SEGMENT_FILE_H
#define VEL_SEGMENT_FILE_H

#include "log/compressed.h"
#include "log/fileio.h"

typedef struct vel_segment vel_segment;

typedef struct {
    const vel_directory *directory;
    pthread_mutex_t lock;
    vel_segment **open;       /* those that may be closed when nobody reads them */
    uint32_t count, capacity;
    uint32_t limit;           /* more are open only while they are read */
    uint32_t next;            /* where the search for one to close goes on */
} vel_open_files;

struct vel_segment {
    uint64_t id, salt, base_seq, last_seq;
    uint64_t first;           /* address of its first byte (log.h) */
    uint32_t kind;
    int fd;                   /* see segment_hold */
    uint8_t *map;             /* NULL once it is sealed */
    uint64_t map_size;        /* also the most it may grow to */
    uint64_t allocated;       /* bytes of blocks in the file */
    vel_compressed *compressed;       /* owned, as long as the file is open; NULL: that is plain */
    uint64_t ready;           /* bytes written, with zeros or frames: storing there is cheap */
    uint32_t chunk;           /* bytes that one write of zeros makes ready */
    uint64_t tail;            /* bytes in use; the size once sealed */
    uint64_t synced;          /* bytes known to be on disk; who is `syncing` */
    bool sealed;              /* cut and on disk: never changes again */
    bool on_disk;             /* header and directory entry are synced: the manifest may list it */
    bool dead;                /* compaction takes it out of the list. catalog_lock */
    vel_segment *next_obsolete; /* the next one that is not in the list any more; catalog_lock */
    uint64_t corrupt;         /* the compaction that found damage in it; 0: none. commit_lock */
    int64_t reread_at;        /* ns: when compaction tries again after a read error; likewise */
    /* Bytes of operations: all puts, the puts that are documents now (both as class_size says),
     * deletes. commit_lock. */
    uint64_t put_bytes, live_bytes, tombstone_bytes;
    uint64_t live_count;
    int64_t max_stamp;        /* newest record in it */
    int64_t cleaned_stamp;    /* it has no dead records older than this; 0: not known */
    uint32_t holds;           /* atomic: segment_hold; SEGMENT_OPEN in it: the file is open */
    uint32_t read_lately;     /* atomic */
    vel_open_files *files;    /* that its file is one of; NULL: it stays open */
    char path[VEL_PATH_MAX];
};

#define SEGMENT_OPEN ((uint32_t)1 << 31)

/* Requires: no segment is in use before or after. */
void open_files_begin(vel_open_files *f, const vel_directory *directory);
void open_files_end(vel_open_files *f);
/* Keep as many files open as the process may, because they may be removed while in use. */
void open_files_raise_limit(vel_open_files *f);

/* The segment was just given an open file, which only this thread knows. */
VEL_INLINE void segment_opened(vel_segment *s) { s->holds = SEGMENT_OPEN | 1; }
/* Call it when the segment is sealed. It ends that hold, so the file may be closed when others are
 * needed. */
void segment_share(vel_segment *s, vel_open_files *f);
/* Close the file and free the segment. Requires: only its maker holds it. */
void segment_free(vel_segment *s);

/* Keep its file open until segment_release. Meanwhile `fd` and `compressed` are valid. VEL_E_IO or
 * VEL_E_CORRUPT: the file is gone, or it is another one. */
vel_status segment_hold(vel_segment *s, vel_error *error);
void segment_release(vel_segment *s);
/* Read bytes of a segment, packed or not. As file_read; damage is VEL_E_CORRUPT. */
vel_status segment_read(vel_segment *s, uint64_t offset, void *to, size_t size, size_t *got,
                        vel_error *error);
/* The same for the operation at an address. *offset: its own, in the segment. */
vel_status segment_read_op(vel_segment *s, uint64_t address, void *to, size_t size, size_t *got,
                           uint64_t *offset, vel_error *error);

#endif
