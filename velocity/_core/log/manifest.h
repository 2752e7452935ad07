/* manifest.h: the file MANIFEST, which lists the contents of the directory. It is replaced
 * atomically (file_replace), and changes to single collections are appended to it.
 *
 *   0   8  magic "VELMANI1"    8  4  format version    12  4  payload size
 *   16  8  checksum: XXH3-64 of the payload, seed = payload size, plus 2^32 in format 3
 *   24  8  zero
 *   32  16 + 16  two slots: u64 bytes of entries that are durable, u64 XXH3-64 of those 8 bytes
 *          seeded with the checksum; written alternately, after an entry was synced
 *   64     payload: little-endian fields in the order of the structs below, without padding; each
 *          list as u32 count, items, in place of its pointer; strings as u32 size, bytes
 *   +      entries: u32 size of the entry, u32 kind: ENTRY_*, u64 XXH3-64 of the rest, seeded
 *          with checksum + size + kind + file offset; then a collection as in the list, or
 *          the u32 id of a dropped collection
 *
 * An entry with a bad checksum ends the manifest, unless a slot records it as durable, in which
 * case the manifest is corrupt. Format 1 has a header of 24 bytes, and no slots, entries or
 * addresses. Format 2 has the current layout, and no collections with native types.
 *
 * The manifest holds the catalog (collections with their name dictionaries), the segments ordered
 * by sequence number, and the seeds. Segments with an id of next_segment_id or more are newer than
 * the manifest and are found by listing the directory; any other .seg file that is not listed is a
 * leftover and is deleted.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_MANIFEST_H
#define VEL_MANIFEST_H

#include "base/base.h"
#include "log/file_version.h"
#include "log/fileio.h"
#include "log/live_bitmap.h"

#define MANIFEST_FORMAT 3
#define MANIFEST_HEADER_SIZE 64u
#define MANIFEST_SIZE_MAX ((uint64_t)1 << 30)
#define METADATA_SIZE_MAX ((size_t)1 << 20)  /* bytes per collection */
#define METADATA_FORMAT_NATIVE 3

/* Whether a collection is a legacy one, without native types. The core reads no other part of its
 * metadata. */
VEL_INLINE bool metadata_is_legacy(const uint8_t *metadata, size_t size) {
    return !size || *metadata != METADATA_FORMAT_NATIVE;
}

typedef struct {
    uint32_t id;
    uint8_t level;   /* consistency: 0 local, 1 eventual, 2 quorum, 3 strong; fixed on disk */
    uint8_t *name;   /* each string is malloc'ed, or NULL if empty; manifest_free frees them */
    uint32_t name_size;
    uint8_t *names;  /* a define of all field names (value/name_define.h), or empty */
    uint32_t names_size;
    uint8_t *metadata;  /* the Python layer's schema and indexes; opaque here */
    uint32_t metadata_size;
    uint64_t documents;  /* document count; only a hint for presizing at open */
} manifest_collection;

typedef struct {
    uint64_t id, salt, base_seq, last_seq, size;  /* size 0: not sealed at the time of writing */
    uint32_t kind;            /* SEGMENT_* */
    int64_t cleaned_stamp;    /* it has no dead record older than this timestamp; 0: unknown */
    uint64_t first;           /* address of its first byte; 0 in format 1 */
    /* A reference, or NULL. It is stored as a flag in `kind`, its u32 stride, and a string. */
    live_bitmap *bitmap;
} manifest_segment;

typedef struct {
    uint8_t uuid[16];
    uint64_t hash_seed;
    uint64_t next_segment_id;     /* above the id of every listed segment */
    uint32_t next_collection_id;  /* above the id of every listed collection */
    uint32_t clean;               /* 1: closed cleanly, everything synced */
    uint64_t sealed_seq;          /* frames up to it are in sealed segments or compacted away */
    uint64_t durable_seq;         /* frames up to it were durable at the time of writing */
    int64_t last_stamp;           /* the last commit timestamp assigned */
    uint64_t checkpoint;          /* unused: salt of a CHECKPOINT file; must be 0 unless clean */
    uint64_t next_address;        /* above every assigned address; 0 in format 1 */
    manifest_collection *collections;
    uint32_t collection_count;
    manifest_segment *segments;
    uint32_t segment_count;
    bool whole;  /* not stored: the format is current, with no entries, not even a torn one */
} vel_manifest;

/* Where the next entry is appended. Zeroed: appending is not possible, so the manifest must be
 * rewritten. */
typedef struct { uint64_t checksum, begin, end; uint32_t slot; } manifest_tail;

/* A snapshot of the open file. The directory's owner may append to it or replace it
 * concurrently. */
typedef struct {
    int fd;                   /* -1: closed */
    /* Read before the file's size, so that its slots count no entry beyond that size. */
    uint8_t header[MANIFEST_HEADER_SIZE];
    file_version version;
} manifest_file;

/* Copy the manifest's path to `out` (VEL_PATH_MAX bytes). VEL_E_INVALID: it is too long. */
vel_status manifest_path(char *out, const vel_directory *in, vel_error *error);
/* Also true if existence cannot be determined: reading the file will then report the error. */
bool manifest_exists(const vel_directory *in);
/* Check that the database still exists in the open directory. Returns VEL_OK, or VEL_E_IO with
 * ENOENT. Requires: its manifest has been stored. */
vel_status manifest_check_exists(const vel_directory *in, vel_error *error);
/* Read the manifest. Returns VEL_NOT_FOUND if there is none, or VEL_E_CORRUPT with an offset. A
 * newer format is also VEL_E_CORRUPT, with its own message. The caller calls manifest_free. */
vel_status manifest_load(const vel_directory *in, vel_manifest *out, vel_error *error);
/* Replace the collections of *m with those in the current manifest. Returns as manifest_load. */
vel_status manifest_reload_collections(const vel_directory *in, vel_manifest *m, vel_error *error);
/* The steps of manifest_load: open the file; take a snapshot, as often as needed; read the contents
 * as of the snapshot; close the file, even after a failure. */
vel_status manifest_open(const vel_directory *in, manifest_file *file, vel_error *error);
vel_status manifest_snapshot(const vel_directory *in, manifest_file *file, vel_error *error);
vel_status manifest_read(const vel_directory *in, const manifest_file *file, vel_manifest *out,
                         vel_error *error);
void manifest_close(manifest_file *file);
/* Whether the file is open, and has been neither changed nor replaced since the snapshot. */
bool manifest_is_current(const vel_directory *in, const manifest_file *file);
/* Rewrite the manifest. `in_place`: as in file_replace. *tail is set for manifest_append, or zeroed
 * on failure. */
vel_status manifest_store(const vel_directory *in, const vel_manifest *m, manifest_tail *tail,
                          bool *in_place, vel_error *error);
/* Append an entry for a collection that was added, changed or dropped. It is durable on return.
 * VEL_NOT_FOUND: the manifest must be rewritten instead. After any other failure, *in_place is set
 * if the entry may be in the file; in that case the manifest must also be rewritten. */
vel_status manifest_append(const vel_directory *in, manifest_tail *tail,
                           const manifest_collection *c, bool dropped, bool *in_place,
                           vel_error *error);
/* Conversion from and to bytes. manifest_decode: on failure *where is a byte offset, and there is
 * nothing to free. manifest_encode appends to *out; it fails with VEL_E_INVALID if manifest_decode
 * would reject the result, VEL_E_TOO_LARGE or VEL_E_NOMEM. */
vel_status manifest_decode(const uint8_t *data, size_t size, vel_manifest *out, uint64_t *where,
                           const char **why);
vel_status manifest_encode(const vel_manifest *m, vel_buffer *out);
/* Encode an entry for the offset `at` in the manifest that has `checksum`. */
vel_status manifest_encode_entry(const manifest_collection *c, bool dropped, uint64_t checksum,
                                 uint64_t at, vel_buffer *out);
/* Recompute the checksums of corrupt bytes, so that manifest_decode accepts as much as possible. */
void manifest_reseal(uint8_t *data, size_t size);
void manifest_encode_slot(uint8_t *to, uint64_t size, uint64_t checksum);
void manifest_free(vel_manifest *m);
/* Free the strings of one collection. */
void manifest_free_collection(manifest_collection *c);
/* The file offset of a slot. */
VEL_INLINE uint64_t manifest_slot(uint32_t slot) { return 32 + 16 * (uint64_t)(slot % 2); }

#endif
