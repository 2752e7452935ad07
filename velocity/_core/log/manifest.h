/* manifest.h: the file MANIFEST: what the directory holds. It is replaced atomically
 * (file_replace), and changes of single collections are appended to it.
 *
 *   0   8  magic "VELMANI1"    8  4  format version    12  4  payload size
 *   16  8  checksum: XXH3-64 of the payload, seed = payload size
 *   24  8  zero
 *   32  16 + 16  two slots: u64 bytes of entries that are on disk, u64 XXH3-64 of those 8 bytes
 *          seeded with the checksum; written in turn, after an entry was synced
 *   64     payload: little-endian fields in the order of the structs below, without padding; each
 *          list as u32 count, items, in the place of its pointer; strings as u32 size, bytes
 *   +      entries: u32 size of the entry, u32 kind: ENTRY_*, u64 XXH3-64 of what follows, seeded
 *          with checksum + size + kind + place in the file; then a collection as in the list, or
 *          the u32 id of one that was dropped
 *
 * An entry that does not check ends the manifest, if no slot says that it was on disk. Format 1 has
 * neither slots nor entries, a header of 24 bytes, and no addresses.
 *
 * Holds the catalog (collections with their names), the segments in sequence
 * order, and the seeds. Segments with an id of next_segment_id or more are newer than the manifest
 * and found by listing; any other .seg file that is not listed is a left-over and is deleted.
 *
 * Thread-safe: works on its arguments.
 */
#ifndef VEL_MANIFEST_H
#define VEL_MANIFEST_H

#include "base/base.h"
#include "log/file_version.h"
#include "log/fileio.h"

#define MANIFEST_FORMAT 2
#define MANIFEST_HEADER_SIZE 64u
#define MANIFEST_SIZE_MAX ((uint64_t)1 << 30)
#define METADATA_SIZE_MAX ((size_t)1 << 20)  /* bytes of one collection's */

typedef struct {
    uint32_t id;
    uint8_t level;   /* consistency: 0 local, 1 eventual, 2 quorum, 3 strong; never change */
    uint8_t *name;   /* each malloc'ed on its own, or NULL when empty; manifest_free frees them */
    uint32_t name_size;
    uint8_t *names;  /* a DEFINE payload of all field names (names.h), or empty */
    uint32_t names_size;
    uint8_t *metadata;  /* of the layers above (schema, indexes); opaque here */
    uint32_t metadata_size;
    uint64_t documents;  /* how many it had: opening makes room for them, nothing relies on it */
} manifest_collection;

typedef struct {
    uint64_t id, salt, base_seq, last_seq, size;  /* size 0: not sealed when written */
    uint32_t kind;            /* SEGMENT_* */
    int64_t cleaned_stamp;    /* no dead record older than this stamp lies in it; 0: none known */
    uint64_t first;           /* address of its first byte; 0 in format 1 */
} manifest_segment;

typedef struct {
    uint8_t uuid[16];
    uint64_t hash_seed;
    uint64_t next_segment_id;     /* above every listed one */
    uint32_t next_collection_id;  /* above every listed one */
    uint32_t clean;               /* 1: closed cleanly, everything synced */
    uint64_t sealed_seq;          /* all up to it lies in sealed segments or was compacted away */
    uint64_t durable_seq;         /* everything up to this was synced when written */
    int64_t last_stamp;           /* the last that was given out */
    uint64_t checkpoint;          /* salt of the CHECKPOINT that fits; 0: none, so unless clean */
    uint64_t next_address;        /* all that were given out are lower; 0 in format 1 */
    manifest_collection *collections;
    uint32_t collection_count;
    manifest_segment *segments;
    uint32_t segment_count;
    bool whole;  /* not written: format 2, without entries or what is left of one */
} vel_manifest;

/* What the next entry is appended to. Zeroed: nothing, so that the manifest is stored whole. */
typedef struct { uint64_t checksum, begin, end; uint32_t slot; } manifest_tail;

/* The open file, as it was at one instant. Its owner may append to it or replace it meanwhile. */
typedef struct {
    int fd;                   /* -1: closed */
    /* Read before the size is taken, so that its slots count no entry beyond that size. */
    uint8_t header[MANIFEST_HEADER_SIZE];
    file_version version;
} manifest_file;

/* The manifest's path, into `out` (VEL_PATH_MAX bytes). VEL_E_INVALID: it is too long. */
vel_status manifest_path(char *out, const vel_directory *in, vel_error *error);
/* Also true if this cannot be found out: reading the file will say why. */
bool manifest_exists(const vel_directory *in);
/* Whether the database is still in the directory in which it is open: VEL_OK, or VEL_E_IO with
 * ENOENT. Requires: its manifest was stored. */
vel_status manifest_check_exists(const vel_directory *in, vel_error *error);
/* Read the manifest. Returns VEL_NOT_FOUND when there is none, or VEL_E_CORRUPT with an offset. For
 * a newer format it returns VEL_E_CORRUPT, too, and says so. The caller calls manifest_free. */
vel_status manifest_load(const vel_directory *in, vel_manifest *out, vel_error *error);
/* Replace the collections of *m by those that the manifest has now. Returns as manifest_load. */
vel_status manifest_reload_collections(const vel_directory *in, vel_manifest *m, vel_error *error);
/* The steps of manifest_load: open the file; choose the instant, as often as needed; read what it
 * held at that instant; close it, also after a failure. */
vel_status manifest_open(const vel_directory *in, manifest_file *file, vel_error *error);
vel_status manifest_snapshot(const vel_directory *in, manifest_file *file, vel_error *error);
vel_status manifest_read(const vel_directory *in, const manifest_file *file, vel_manifest *out,
                         vel_error *error);
void manifest_close(manifest_file *file);
/* Whether the file is open, and was neither changed nor replaced since that instant. */
bool manifest_is_current(const vel_directory *in, const manifest_file *file);
/* in_place: as file_replace. *tail: for manifest_append; nothing after a failure. */
vel_status manifest_store(const vel_directory *in, const vel_manifest *m, manifest_tail *tail,
                          bool *in_place, vel_error *error);
/* Append that a collection was added or changed, or dropped; it is durable on return.
 * VEL_NOT_FOUND: the manifest has to be stored whole. After another failure *in_place says whether
 * the entry may be there; then the manifest has to be stored whole, too. */
vel_status manifest_append(const vel_directory *in, manifest_tail *tail,
                           const manifest_collection *c, bool dropped, bool *in_place,
                           vel_error *error);
/* The same without files. decode: *where is a byte offset; nothing to free after a failure. encode
 * appends; VEL_E_INVALID for what decode would refuse, VEL_E_TOO_LARGE, VEL_E_NOMEM. */
vel_status manifest_decode(const uint8_t *data, size_t size, vel_manifest *out, uint64_t *where,
                           const char **why);
vel_status manifest_encode(const vel_manifest *m, vel_buffer *out);
/* The bytes of an entry at `at` in the file of that checksum. */
vel_status manifest_encode_entry(const manifest_collection *c, bool dropped, uint64_t checksum,
                                 uint64_t at, vel_buffer *out);
/* Give damaged bytes the checksums that fit them, so that manifest_decode takes what it can. */
void manifest_reseal(uint8_t *data, size_t size);
void manifest_encode_slot(uint8_t *to, uint64_t size, uint64_t checksum);
void manifest_free(vel_manifest *m);
/* Free the parts of one collection. */
void manifest_free_collection(manifest_collection *c);
/* Where a slot is in the file. */
VEL_INLINE uint64_t manifest_slot(uint32_t slot) { return 32 + 16 * (uint64_t)(slot % 2); }

#endif
