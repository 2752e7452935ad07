/* backup_out.c: see backup_out.h. */
#include "backup/backup_out.h"

#include "log/fileio.h"
#include "value/record.h"

#include <unistd.h>

#define BLOCK_SIZE ((size_t)256 << 10)  /* bytes at which a block of records is written */

static vel_status put(backup_out *o, const uint8_t *bytes, size_t size) {
    o->written += size;
    if (o->sink) return o->sink(o->context, bytes, size);
    while (size) {
        ssize_t done = write(o->fd, bytes, size);
        if (done < 0 && errno == EINTR) continue;
        if (done < 0) return file_fail(o->error, errno, o->path, "write the backup");
        bytes += done;
        size -= (size_t)done;
    }
    return o->progress(o->context, o->end.records);
}

static vel_status block_begin(vel_buffer *b) {
    b->size = 0;
    vel_status status = buffer_reserve(b, BACKUP_BLOCK_HEADER);
    b->size = BACKUP_BLOCK_HEADER;
    return status;
}

/* Write the block whose payload is in *b. */
static vel_status block_end(backup_out *o, vel_buffer *b, backup_kind kind, uint32_t collection,
                            uint32_t count) {
    backup_block block = {.size = (uint32_t)(b->size - BACKUP_BLOCK_HEADER), .kind = kind,
                          .collection = collection, .count = count};
    size_t size = backup_block_size(block.size);
    vel_status status = buffer_reserve(b, size - b->size);
    if (status) return status;
    backup_block_seal(&block, backup_seed(&o->header, o->end.number++), b->data);
    return put(o, b->data, size);
}

vel_status backup_out_begin(backup_out *o) {
    uint8_t header[BACKUP_HEADER_SIZE];
    vel_status status = block_begin(&o->block);
    backup_header_write(&o->header, header);
    return status ? status : put(o, header, sizeof header);
}

static vel_status write_unchanged(backup_out *o) {
    vel_buffer *unchanged = &o->unchanged;
    vel_status status = VEL_OK;
    uint32_t count = (uint32_t)(unchanged->size - BACKUP_BLOCK_HEADER) / 8;
    if (unchanged->size > BACKUP_BLOCK_HEADER)
        status = block_end(o, unchanged, BACKUP_UNCHANGED, o->collection, count);
    unchanged->size = 0;
    return status;
}

vel_status backup_out_records(backup_out *o) {
    vel_status status = write_unchanged(o);
    if (status || !o->count) return status;
    status = o->before ? o->before(o, o->collection) : VEL_OK;
    if (!status) status = block_end(o, &o->block, BACKUP_RECORDS, o->collection, o->count);
    o->count = 0;
    return status ? status : block_begin(&o->block);
}

vel_status backup_out_unchanged(backup_out *o, uint32_t collection, const uint8_t *record) {
    vel_status status = VEL_OK;
    if (o->collection != collection) status = backup_out_records(o);
    else if (o->unchanged.size > BLOCK_SIZE) status = write_unchanged(o);
    if (!status && !o->unchanged.size) status = block_begin(&o->unchanged);
    if (!status) status = buffer_reserve(&o->unchanged, 8);
    if (status) return status;
    store_u64(o->unchanged.data + o->unchanged.size,
              backup_hash(collection, record_id(record), record_id_size(record)));
    o->unchanged.size += 8;
    o->collection = collection;
    return VEL_OK;
}

vel_status backup_out_record(backup_out *o, uint32_t collection, const uint8_t *record) {
    vel_status status = VEL_OK;
    uint32_t size = record_size(record);
    if (o->collection != collection || o->block.size + size > BLOCK_SIZE)
        status = backup_out_records(o);
    if (!status) status = buffer_reserve(&o->block, size);
    if (status) return status;
    memcpy(o->block.data + o->block.size, record, size);
    o->block.size += size;
    o->collection = collection;
    o->count++;
    o->end.records++;
    return VEL_OK;
}

vel_status backup_out_block(backup_out *o, backup_kind kind, uint32_t collection,
                            const uint8_t *payload, size_t size) {
    vel_buffer b = {0};
    vel_status status = block_begin(&b);
    if (!status) status = buffer_reserve(&b, size);
    if (!status) {
        memcpy(b.data + b.size, payload, size);
        b.size += size;
        status = block_end(o, &b, kind, collection, 0);
    }
    buffer_free(&b);
    return status;
}

vel_status backup_out_collection(backup_out *o, uint32_t id, const uint8_t *payload, size_t size) {
    if (!o->end.collections++) o->end.catalog = o->written;
    return backup_out_block(o, BACKUP_COLLECTION, id, payload, size);
}

vel_status backup_out_end(backup_out *o) {
    uint8_t payload[BACKUP_END_SIZE];
    if (!o->end.collections) o->end.catalog = o->written;
    backup_end_write(&o->end, payload);
    return backup_out_block(o, BACKUP_END, 0, payload, BACKUP_END_SIZE - BACKUP_BLOCK_HEADER - 8);
}

void backup_out_close(backup_out *o) {
    buffer_free(&o->block);
    buffer_free(&o->unchanged);
}
