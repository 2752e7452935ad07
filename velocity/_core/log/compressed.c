/* compressed.c: see compressed.h. */
#include "log/compressed.h"

#include "base/xxh3.h"
#include "log/segment.h"

#define READ_AT_ONCE 64u  /* blocks per read call */
#define READ_ON_STACK 2u  /* up to this many blocks are read into a stack buffer */
#define PLAIN_ITEM 8u     /* size of a table item in a SEGMENT_COMPRESSED */

static uint32_t block_checksum(const uint8_t *block, size_t size, uint64_t salt, uint32_t at) {
    return (uint32_t)xxh3_64(block, size, salt + at);
}

VEL_INLINE uint64_t block_count(uint64_t size) {
    return (size - SEGMENT_HEADER_SIZE + COMPRESSED_BLOCK - 1) / COMPRESSED_BLOCK;
}
/* The offset and the size of a block in the uncompressed segment. */
VEL_INLINE uint64_t block_from(uint32_t i) {
    return SEGMENT_HEADER_SIZE + (uint64_t)i * COMPRESSED_BLOCK;
}
VEL_INLINE size_t block_size(uint64_t segment_size, uint32_t i) {
    uint64_t left = segment_size - block_from(i);
    return left < COMPRESSED_BLOCK ? left : COMPRESSED_BLOCK;
}

/* Record the first operation of each block in the table. */
static void index_operations(const uint8_t *segment, uint64_t size, uint64_t first,
                             compressed_block *table, uint64_t count) {
    segment_op op = {.at = SEGMENT_HEADER_SIZE + FRAME_HEADER_SIZE};
    uint64_t next = first, address = first;
    for (uint32_t i = 0; i <= count; i++) {
        uint64_t from = i < count ? block_from(i) : size;
        while (op.at < size && (!op.size || op.at < from)) {
            op.at += op.size;
            address = next;
            if (op.at == size) break;
            uint64_t at = op.at;
            op_view(segment + at, &op);
            op.at = at;
            address = op_address(SEGMENT_SPARSE, first, &op, &next);
        }
        table[i].op = (uint32_t)(op.at / 8);
        table[i].address = address;
    }
}

/* Move a block to `to`, which is not after it. Returns its new size. */
static size_t compress_block(const uint8_t *from, size_t size, uint8_t *to) {
    uint8_t block[2 * COMPRESSED_BLOCK];  /* more than lz_bound */
    size_t compressed = lz_compress(from, size, block);
    if (compressed < size) memcpy(to, block, size = compressed);
    else memmove(to, from, size);
    return size;
}

vel_status compressed_convert(vel_buffer *segment, uint64_t first, uint64_t salt, bool compress) {
    uint64_t size = segment->size, count = block_count(size);
    size_t table_size = (count + 1) * sizeof(compressed_block);
    if (buffer_reserve(segment, table_size + COMPRESSED_FOOTER_SIZE)) return VEL_E_NOMEM;
    uint8_t *data = segment->data;
    compressed_block *table = memset(data + size, 0, table_size);
    index_operations(data, size, first, table, count);
    uint32_t at = SEGMENT_HEADER_SIZE;
    for (uint32_t i = 0; i < count; i++) {
        size_t stored = block_size(size, i);
        if (compress) stored = compress_block(data + block_from(i), stored, data + at);
        table[i].at = at;
        table[i].checksum = block_checksum(data + at, stored, salt, at);
        at += (uint32_t)stored;
    }
    table[count].at = at;
    memmove(data + at, table, table_size);
    uint8_t *footer = data + at + table_size;
    store_u64(footer, size);
    store_u64(footer + 8, xxh3_64(data + at, table_size, salt));
    store_u64(footer + 16, xxh3_64(footer, 16, salt));
    segment->size = at + table_size + COMPRESSED_FOOTER_SIZE;
    return VEL_OK;
}

/* --- reading ---------------------------------------------------------------------------------- */

static vel_status corrupt(const char *path, uint64_t at, const char *what, vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, path, at, "corrupt log data: %s", what);
}

static vel_status read_exactly(int fd, const char *path, uint64_t at, void *to, size_t size,
                               vel_error *error) {
    size_t got = 0;
    vel_status status = file_read(fd, path, at, to, size, &got, error);
    return !status && got < size ? corrupt(path, at, "the file is truncated", error) : status;
}

/* Whether the blocks are contiguous, none exceeds its uncompressed size, and they end at the
 * table. */
static bool table_is_valid(const vel_compressed *x, uint64_t table_at) {
    if (x->blocks[0].at != SEGMENT_HEADER_SIZE || x->blocks[x->count].at != table_at) return false;
    for (uint32_t i = 0; i < x->count; i++) {
        const compressed_block *b = &x->blocks[i], *next = b + 1;
        if (next->at <= b->at || next->at - b->at > block_size(x->size, i)) return false;
        if (next->address < b->address || next->op < b->op) return false;
    }
    return true;
}

/* Expand in place the short items of a SEGMENT_COMPRESSED, which were read into x->blocks. */
static void widen(vel_compressed *x) {
    for (uint64_t i = x->count + (uint64_t)1; i-- > 0;) {
        const uint8_t *from = (const uint8_t *)x->blocks + i * PLAIN_ITEM;
        x->blocks[i] = (compressed_block){.at = load_u32(from), .checksum = load_u32(from + 4)};
    }
}

static bool is_segment_size(uint64_t size) {
    return size > SEGMENT_HEADER_SIZE && size <= SEGMENT_SIZE_MAX;
}

static size_t item_size(uint32_t kind) {
    return kind == SEGMENT_SPARSE ? sizeof(compressed_block) : PLAIN_ITEM;
}

static vel_status read_footer(int fd, const char *path, uint64_t file_size, uint64_t salt,
                              uint8_t footer[COMPRESSED_FOOTER_SIZE], vel_error *error) {
    if (file_size < SEGMENT_HEADER_SIZE + COMPRESSED_FOOTER_SIZE)
        return corrupt(path, file_size, "the file is truncated", error);
    uint64_t at = file_size - COMPRESSED_FOOTER_SIZE;
    vel_status status = read_exactly(fd, path, at, footer, COMPRESSED_FOOTER_SIZE, error);
    if (status) return status;
    if (load_u64(footer + 16) != xxh3_64(footer, 16, salt) || !is_segment_size(load_u64(footer)))
        return corrupt(path, at, "invalid footer", error);
    return VEL_OK;
}

vel_status compressed_open(int fd, const char *path, uint64_t file_size, uint32_t kind,
                           uint64_t salt, vel_compressed **out, vel_error *error) {
    uint8_t footer[COMPRESSED_FOOTER_SIZE];
    vel_status status = read_footer(fd, path, file_size, salt, footer, error);
    if (status) return status;
    uint64_t size = load_u64(footer), footer_at = file_size - COMPRESSED_FOOTER_SIZE;
    uint64_t count = block_count(size), table_size = (count + 1) * item_size(kind);
    if (footer_at < SEGMENT_HEADER_SIZE + table_size)
        return corrupt(path, footer_at, "the file is too small for its block table", error);
    uint64_t table_at = footer_at - table_size;
    vel_compressed *x = malloc(sizeof *x + (count + 1) * sizeof(compressed_block));
    if (!x) return VEL_E_NOMEM;
    *x = (vel_compressed){.salt = salt, .size = size, .count = (uint32_t)count};
    status = read_exactly(fd, path, table_at, x->blocks, table_size, error);
    bool valid = !status && load_u64(footer + 8) == xxh3_64(x->blocks, table_size, salt);
    if (valid && kind == SEGMENT_COMPRESSED) widen(x);
    if (!status && !(valid && table_is_valid(x, table_at)))
        status = corrupt(path, table_at, "invalid block table", error);
    if (status) free(x);
    else *out = x;
    return status;
}

/* Whether the blocks [from, to) are all stored uncompressed. */
static bool are_stored(const vel_compressed *x, uint32_t from, uint32_t to) {
    uint64_t end = to < x->count ? block_from(to) : x->size;
    return x->blocks[to].at - x->blocks[from].at == end - block_from(from);
}

/* Verify and decompress block i, which has `size` bytes in the file. A stored block may already be
 * at `to`. */
static vel_status decompress(const vel_compressed *x, uint32_t i, const uint8_t *compressed,
                             size_t size, uint8_t *to, size_t needed,
                             const char *path, vel_error *error) {
    size_t plain = block_size(x->size, i);
    uint32_t at = x->blocks[i].at;
    if (block_checksum(compressed, size, x->salt, at) != x->blocks[i].checksum)
        return corrupt(path, at, "block checksum mismatch", error);
    if (to == compressed) return VEL_OK;
    if (size == plain) memcpy(to, compressed, plain);
    else if (!lz_decompress_prefix(compressed, size, to, plain, needed))
        return corrupt(path, at, "a block cannot be decompressed", error);
    return VEL_OK;
}

VEL_INLINE uint32_t block_at(uint64_t offset) {
    return (uint32_t)((offset - SEGMENT_HEADER_SIZE) / COMPRESSED_BLOCK);
}

/* Read [offset, offset + size) from the blocks [from, to), using one read into the buffer
 * `file`. */
static vel_status read_blocks(const vel_compressed *x, int fd, const char *path, uint32_t from,
                              uint32_t to, uint64_t offset, uint8_t *out, size_t size,
                              uint8_t *file, vel_error *error) {
    uint8_t part[COMPRESSED_BLOCK];
    uint32_t start = x->blocks[from].at;
    vel_status status = read_exactly(fd, path, start, file, x->blocks[to].at - start, error);
    for (uint32_t i = from; i < to && !status; i++) {
        const uint8_t *compressed = file + (x->blocks[i].at - start);
        size_t compressed_size = x->blocks[i + 1].at - x->blocks[i].at,
               plain = block_size(x->size, i);
        uint64_t begin = block_from(i), end = begin + plain;
        if (begin >= offset && end <= offset + size) {
            status = decompress(x, i, compressed, compressed_size, out + (begin - offset), plain,
                                path, error);
            continue;
        }
        uint64_t low = begin > offset ? begin : offset;
        uint64_t high = end < offset + size ? end : offset + size;
        status = decompress(x, i, compressed, compressed_size, part, high - begin, path, error);
        if (status) break;
        memcpy(out + (low - offset), part + (low - begin), high - low);
    }
    return status;
}

vel_status compressed_read(const vel_compressed *x, int fd, const char *path, uint64_t offset,
                           uint8_t *to, size_t size, size_t *got, vel_error *error) {
    vel_status status = VEL_OK;
    if (offset >= x->size) size = 0;
    if (size > x->size - offset) size = x->size - offset;
    *got = size;
    if (size && offset < SEGMENT_HEADER_SIZE) {
        size_t head = SEGMENT_HEADER_SIZE - offset < size ? SEGMENT_HEADER_SIZE - offset : size;
        status = read_exactly(fd, path, offset, to, head, error);
        offset += head;
        to += head;
        size -= head;
    }
    if (status || !size) return status;
    uint8_t on_stack[READ_ON_STACK * COMPRESSED_BLOCK], *file = on_stack;
    uint32_t first = block_at(offset);
    uint32_t end = block_at(offset + size - 1) + 1;
    if (end - first > READ_ON_STACK && !(file = malloc(READ_AT_ONCE * COMPRESSED_BLOCK)))
        return VEL_E_NOMEM;
    for (uint32_t i = first; i < end && !status; i += READ_AT_ONCE) {
        uint32_t next = end - i < READ_AT_ONCE ? end : i + READ_AT_ONCE;
        uint64_t low = i == first ? offset : block_from(i);
        uint64_t high = next == end ? offset + size : block_from(next);
        status = read_blocks(x, fd, path, i, next, low, to + (low - offset), high - low, file,
                             error);
    }
    if (file != on_stack) free(file);
    return status;
}

/* The block in which the operation at an address starts, if it exists: the last block whose first
 * operation has an address <= `address`. */
static uint32_t block_of(const vel_compressed *x, uint64_t address) {
    uint32_t low = 0;
    for (uint32_t count = x->count; count > 1;) {
        uint32_t half = count / 2;
        __builtin_prefetch(&x->blocks[low + half / 2]);
        __builtin_prefetch(&x->blocks[low + half + half / 2]);
        if (x->blocks[low + half].address <= address) low += half;
        count -= half;
    }
    return low;
}

/* Scan from the first operation of a block to the one at an address. Returns its offset in the
 * segment, or 0 if there is none. `plain` holds the uncompressed block, at offsets [from, end). */
static uint64_t find_op(const compressed_block *b, const uint8_t *plain, uint64_t from,
                        uint64_t end, uint64_t address) {
    uint64_t at = (uint64_t)b->op * 8, here = b->address;
    while (here < address && at >= from && at + OP_SIZE_MIN <= end) {
        segment_op op;
        op_view(plain + (at - from), &op);
        if (op.size < OP_SIZE_MIN) return 0;
        uint64_t next = here + op_extent(&op);
        at += op.size;
        /* The header of the block's last operation may extend into the next block. */
        here = at + OP_HEADER_SIZE <= end ? next + (load_u32(plain + (at - from) + 12) >> 8)
                                          : address;
    }
    return here == address && at >= from && at < end ? at : 0;
}

/* Read at least the first `needed` bytes of block i. */
static vel_status read_block(const vel_compressed *x, int fd, const char *path, uint32_t i,
                             uint8_t plain[COMPRESSED_BLOCK], size_t needed, vel_error *error) {
    uint8_t compressed[COMPRESSED_BLOCK], *file = are_stored(x, i, i + 1) ? plain : compressed;
    size_t size = x->blocks[i + 1].at - x->blocks[i].at;
    vel_status status = read_exactly(fd, path, x->blocks[i].at, file, size, error);
    return status ? status : decompress(x, i, file, size, plain, needed, path, error);
}

/* The offset of an address if no gap precedes it in its block, and otherwise an upper bound. */
VEL_INLINE uint64_t offset_without_gaps(const compressed_block *b, uint64_t address) {
    return (b->op + (address - b->address)) * 8;
}

/* compressed_read_from, up to the end of block i, in which the operation starts. */
static vel_status read_first_block(vel_compressed *x, int fd, const char *path, uint32_t i,
                                   uint64_t address, uint8_t *to, size_t size, size_t *got,
                                   uint64_t *offset, vel_error *error) {
    bool uses_cache = !atomic_exchange_acq_rel(&x->taken, true);
    uint8_t own[COMPRESSED_BLOCK], *plain = uses_cache ? x->plain : own;
    uint64_t from = block_from(i), end = from + block_size(x->size, i);
    vel_status status = VEL_OK;
    bool again = uses_cache && x->cached_block == i + 1;
    /* The rest of the block is decompressed only when it is read again. */
    uint64_t bound = offset_without_gaps(&x->blocks[i], address) + size;
    if (!again && address >= x->blocks[i].address && size >= OP_SIZE_MIN && from < bound &&
        bound < end && !are_stored(x, i, i + 1))
        end = bound;
    if (!again || x->cached_size != end - from)
        status = read_block(x, fd, path, i, plain, end - from, error);
    if (uses_cache) {
        x->cached_block = status ? 0 : i + 1;
        x->cached_size = (uint32_t)(end - from);
    }
    if (!status && (*offset = find_op(&x->blocks[i], plain, from, end, address))) {
        *got = end - *offset < size ? end - *offset : size;
        memcpy(to, plain + (*offset - from), *got);
    }
    if (uses_cache) atomic_set_release(&x->taken, false);
    if (status || *offset) return status;
    return corrupt(path, x->blocks[i].at, "an operation is missing", error);
}

vel_status compressed_read_from(vel_compressed *x, int fd, const char *path, uint64_t address,
                                uint8_t *to, size_t size, size_t *got, uint64_t *offset,
                                vel_error *error) {
    size_t first = 0;
    uint32_t i = block_of(x, address);
    vel_status status = read_first_block(x, fd, path, i, address, to, size, &first, offset, error);
    if (status) return status;
    status = compressed_read(x, fd, path, *offset + first, to + first, size - first, got, error);
    *got += first;
    return status;
}

/* The offset of the operation at an address, which starts in block i, if the block table determines
 * it. Otherwise 0. */
static uint64_t listed_offset(const vel_compressed *x, uint32_t i, uint64_t address) {
    const compressed_block *b = &x->blocks[i], *next = b + 1;
    bool has_gaps = next->address - b->address != next->op - b->op;
    if (address < b->address || (has_gaps && address != b->address)) return 0;
    uint64_t offset = offset_without_gaps(b, address);
    return offset - block_from(i) < block_size(x->size, i) ? offset : 0;
}

/* Read bytes that the caller verifies. Stored blocks are then not read whole for their checksums.
 * Requires: the range is within the blocks, and not empty. */
static vel_status read_unverified(const vel_compressed *x, int fd, const char *path,
                                  uint64_t offset, uint8_t *to, size_t size, vel_error *error) {
    uint32_t i = block_at(offset);
    if (!are_stored(x, i, block_at(offset + size - 1) + 1))
        return compressed_read(x, fd, path, offset, to, size, &size, error);
    return read_exactly(fd, path, x->blocks[i].at + (offset - block_from(i)), to, size, error);
}

vel_status compressed_read_op(vel_compressed *x, int fd, const char *path, uint64_t address,
                              uint8_t *to, size_t size, size_t *got, uint64_t *offset,
                              vel_error *error) {
    uint32_t i = block_of(x, address);
    *got = 0;
    *offset = are_stored(x, i, i + 1) ? listed_offset(x, i, address) : 0;
    /* A search needs the block's checksum: a corrupt gap could lead to another intact operation. */
    vel_status status =
        *offset ? VEL_OK : read_first_block(x, fd, path, i, address, to, size, got, offset, error);
    if (status) return status;
    uint64_t from = *offset + *got, end = (uint64_t)x->blocks[i + 1].op * 8;
    if (end > *offset + size) end = *offset + size;
    if (end > x->size) end = x->size;
    if (from >= end) return VEL_OK;
    *got = end - *offset;
    return read_unverified(x, fd, path, from, to + (from - *offset), end - from, error);
}

/* --- salvaging -------------------------------------------------------------------------------- */

typedef struct {
    int fd;
    const char *path;
    uint32_t kind;
    uint64_t salt;
    uint64_t table_at;  /* 0: the file is too short for its table */
    uint64_t next;      /* file offset of the end of the last block read */
    uint8_t block[COMPRESSED_BLOCK];
} salvage_state;

/* Returns the number of bytes read, or 0 after an I/O error such as a bad sector. */
static size_t read_some(const salvage_state *s, uint64_t at, void *to, size_t size) {
    size_t got;
    return file_read(s->fd, s->path, at, to, size, &got, NULL) ? 0 : got;
}

/* Read block i at the offset given by the table. Returns its size in the file, or 0 if its checksum
 * does not match. */
static size_t read_listed(salvage_state *s, uint32_t i, size_t plain) {
    uint8_t items[2 * sizeof(compressed_block)];
    size_t item = item_size(s->kind);
    const uint8_t *entry = items + (s->kind == SEGMENT_SPARSE ? offsetof(compressed_block, at) : 0);
    if (!s->table_at || read_some(s, s->table_at + i * item, items, 2 * item) < 2 * item) return 0;
    uint32_t at = load_u32(entry), size = load_u32(entry + item) - at;
    if (!size || size > plain || read_some(s, at, s->block, size) < size ||
        block_checksum(s->block, size, s->salt, at) != load_u32(entry + 4))
        return 0;
    s->next = (uint64_t)at + size;
    return size;
}

/* Read the block that follows the last one, and derive its size in the file by parsing it. */
static size_t read_following(salvage_state *s, size_t plain) {
    size_t got = read_some(s, s->next, s->block, plain);
    size_t size = lz_compressed_size(s->block, got, plain);
    memset(s->block + got, 0, plain - got);
    if (!size) size = plain;
    s->next += size;
    return size;
}

vel_status compressed_salvage(int fd, const char *path, uint32_t kind, uint64_t salt, uint64_t size,
                              vel_buffer *out, vel_error *error) {
    uint8_t footer[COMPRESSED_FOOTER_SIZE];
    uint64_t length;
    vel_status status = file_size(fd, path, &length, error);
    if (status) return status;
    status = read_footer(fd, path, length, salt, footer, error);
    if (!status) size = load_u64(footer);
    if (!is_segment_size(size)) return status;
    if ((status = buffer_reserve(out, size))) return status;
    uint8_t *segment = out->data + out->size;
    memset(segment, 0, size);
    out->size += size;
    uint64_t count = block_count(size),
             rest = (count + 1) * item_size(kind) + COMPRESSED_FOOTER_SIZE;
    salvage_state s = {.fd = fd, .path = path, .kind = kind, .salt = salt,
                       .next = SEGMENT_HEADER_SIZE, .table_at = length > rest ? length - rest : 0};
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *to = segment + block_from(i);
        size_t plain = block_size(size, i), compressed = read_listed(&s, i, plain);
        if (!compressed) compressed = read_following(&s, plain);
        if (compressed == plain || !lz_decompress(s.block, compressed, to, plain))
            memcpy(to, s.block, plain);
    }
    return VEL_OK;
}
