/* manifest_file.c: loads, replaces and appends to the file MANIFEST. See manifest.h. */
#include "log/manifest.h"

#include <fcntl.h>

#include "log/fence.h"

#define APPENDED_MIN ((uint64_t)64 << 10)  /* entry bytes allowed before a small one is rewritten */

vel_status manifest_path(char *out, const vel_directory *in, vel_error *error) {
    int n = snprintf(out, VEL_PATH_MAX, "%s/MANIFEST", in->path);
    if (n > 0 && n < VEL_PATH_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_INVALID, 0, in->path, 0, "the path is too long");
}

bool manifest_exists(const vel_directory *in) { return file_exists(in, "MANIFEST"); }

vel_status manifest_check_exists(const vel_directory *in, vel_error *error) {
    if (vel_likely(manifest_exists(in))) return VEL_OK;
    return vel_fail(error, VEL_E_IO, ENOENT, in->path, 0,
                    "cannot write: the database was removed while it was open. Copy the documents "
                    "that are still readable to a new database");
}

vel_status manifest_open(const vel_directory *in, manifest_file *file, vel_error *error) {
    char path[VEL_PATH_MAX];
    vel_error own;
    size_t got;
    if (!error) error = &own;
    *file = (manifest_file){.fd = -1};
    vel_status status = manifest_path(path, in, error);
    if (status) return status;
    status = file_open(in, path, O_RDONLY, &file->fd, error);
    if (status) return error->sys_errno == ENOENT ? VEL_NOT_FOUND : status;
    return file_read(file->fd, path, 0, file->header, sizeof file->header, &got, error);
}

vel_status manifest_snapshot(const vel_directory *in, manifest_file *file, vel_error *error) {
    if (file_version_read(&file->version, file->fd)) return VEL_OK;
    return file_fail(error, errno, in->path, "get the size of MANIFEST");
}

vel_status manifest_read(const vel_directory *in, const manifest_file *file, vel_manifest *out,
                         vel_error *error) {
    char path[VEL_PATH_MAX];
    uint64_t where, size = file->version.size;
    const char *why;
    size_t got;
    memset(out, 0, sizeof *out);
    vel_status status = manifest_path(path, in, error);
    if (status) return status;
    if (size > MANIFEST_SIZE_MAX)
        return vel_fail(error, VEL_E_TOO_LARGE, 0, path, MANIFEST_SIZE_MAX,
                        "the file must have at most %llu bytes, got %llu",
                        (unsigned long long)MANIFEST_SIZE_MAX, (unsigned long long)size);
    uint8_t *data = malloc((size_t)size + sizeof file->header);
    if (!data) return vel_fail(error, VEL_E_NOMEM, 0, path, 0,
                               "out of memory while reading the manifest");
    status = file_read(file->fd, path, 0, data, (size_t)size, &got, error);
    memcpy(data, file->header, sizeof file->header);
    if (!status && (status = manifest_decode(data, got, out, &where, &why)))
        status = vel_fail(error, status, 0, path, where, "%s", why);
    free(data);
    return status;
}

void manifest_close(manifest_file *file) {
    file_close(file->fd);
    file->fd = -1;
}

bool manifest_is_current(const vel_directory *in, const manifest_file *file) {
    return file->fd >= 0 && file_version_matches(&file->version, in, "MANIFEST");
}

vel_status manifest_load(const vel_directory *in, vel_manifest *out, vel_error *error) {
    manifest_file file;
    memset(out, 0, sizeof *out);
    vel_status status = manifest_open(in, &file, error);
    if (!status) status = manifest_snapshot(in, &file, error);
    if (!status) status = manifest_read(in, &file, out, error);
    manifest_close(&file);
    return status;
}

vel_status manifest_reload_collections(const vel_directory *in, vel_manifest *m, vel_error *error) {
    vel_manifest now, before = *m;
    vel_status status = manifest_load(in, &now, error);
    if (status) return status;
    m->collections = now.collections;
    m->collection_count = now.collection_count;
    m->next_collection_id = now.next_collection_id;
    now.collections = before.collections;
    now.collection_count = before.collection_count;
    manifest_free(&now);
    return VEL_OK;
}

vel_status manifest_store(const vel_directory *in, const vel_manifest *m, manifest_tail *tail,
                          bool *in_place, vel_error *error) {
    char path[VEL_PATH_MAX];
    *tail = (manifest_tail){0};
    vel_buffer data = {0};
    vel_status status = manifest_path(path, in, error);
    if (status) return status;
    status = manifest_encode(m, &data);
    /* Skip the directory sync on a clean close. A power failure may then lose the clean flag, but
     * the previous manifest recovers to the same documents. */
    if (status == VEL_OK && m->clean && !in_place)
        status = file_exchange(in, path, data.data, data.size, error);
    else if (status == VEL_OK)
        status = file_replace(in, path, data.data, data.size, in_place, error);
    else
        status = vel_fail(error, status, 0, path, 0, "the catalog cannot be written as a manifest");
    if (!status)
        *tail = (manifest_tail){.checksum = load_u64(data.data + 16), .begin = data.size,
                                .end = data.size};
    buffer_free(&data);
    return status;
}

/* Write an entry and make it durable. A partially written entry fails its checksum. */
static vel_status append(const vel_directory *in, const char *path, const manifest_tail *tail,
                         const vel_buffer *entry, bool *in_place, vel_error *error) {
    int fd;
    uint8_t slot[16];
    uint64_t size = tail->end + entry->size - tail->begin;
    vel_status status = file_open(in, path, O_WRONLY, &fd, error);
    if (status) return status;
    status = file_write(fd, path, tail->end, entry->data, entry->size, error);
    if (!status) {
        *in_place = true;
        status = file_sync(fd, path, error);
        if (fence_check(in, error)) status = VEL_E_IO;
        else if (status && !file_truncate(fd, path, tail->end, NULL)) *in_place = false;
    }
    /* The slot becomes durable with the next entry, or by kernel writeback. The entry is valid
     * without it, so a full disk is not an error here. */
    manifest_encode_slot(slot, size, tail->checksum);
    if (!status && file_write(fd, path, manifest_slot(tail->slot), slot, sizeof slot, error) &&
        !file_error_is_disk_full(error))
        status = VEL_E_IO;
    file_close(fd);
    return status;
}

vel_status manifest_append(const vel_directory *in, manifest_tail *tail,
                           const manifest_collection *c, bool dropped, bool *in_place,
                           vel_error *error) {
    char path[VEL_PATH_MAX];
    vel_buffer entry = {0};
    uint64_t most = tail->begin > APPENDED_MIN ? tail->begin : APPENDED_MIN;
    *in_place = false;
    if (!tail->end || tail->end - tail->begin > most) return VEL_NOT_FOUND;
    vel_status status = manifest_path(path, in, error);
    if (!status && manifest_encode_entry(c, dropped, tail->checksum, tail->end, &entry))
        status = vel_fail(error, VEL_E_NOMEM, 0, path, 0,
                          "out of memory while writing the manifest");
    if (!status) status = append(in, path, tail, &entry, in_place, error);
    if (status && *in_place) {
        *tail = (manifest_tail){0};
    } else if (!status) {
        tail->end += entry.size;
        tail->slot++;
    }
    buffer_free(&entry);
    return status;
}
