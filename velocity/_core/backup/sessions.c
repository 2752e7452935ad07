/* sessions.c: see sessions.h. */
#include "backup/sessions.h"

#include "base/random.h"
#include "base/report.h"
#include "base/xxh3.h"
#include "log/fileio.h"

static const char MAGIC[] = {'V', 'E', 'L', 'S', 'E', 'S', 'S', '1'};

#define SESSIONS_MAX 4096u  /* older ones are discarded */
#define CHECKSUM_SIZE 8u
#define FILE_SIZE_MAX (sizeof MAGIC + SESSIONS_MAX * sizeof(session_position) + CHECKSUM_SIZE)
#define SESSION_UNKNOWN SESSION_MARK  /* stands for one that the file does not list */

/* The file without its checksum: the magic, then where each session began, the oldest first. */
typedef struct {
    char path[VEL_PATH_MAX];
    vel_buffer data;
    bool corrupt;
} session_list;

static size_t list_count(const session_list *l) {
    return (l->data.size - sizeof MAGIC) / sizeof(session_position);
}

static session_position *list_items(const session_list *l) {
    return (session_position *)(void *)(l->data.data + sizeof MAGIC);
}

static vel_status list_append(session_list *l, const void *bytes, size_t size) {
    vel_status status = buffer_reserve(&l->data, size);
    if (status) return status;
    memcpy(l->data.data + l->data.size, bytes, size);
    l->data.size += size;
    return VEL_OK;
}

static bool is_intact(const vel_buffer *file) {
    if (file->size < sizeof MAGIC + CHECKSUM_SIZE) return false;
    size_t size = file->size - CHECKSUM_SIZE;
    return !memcmp(file->data, MAGIC, sizeof MAGIC) &&
           (size - sizeof MAGIC) % sizeof(session_position) == 0 &&
           load_u64(file->data + size) == xxh3_64(file->data, size, 0);
}

/* Without a file there is only the first session; a corrupt file lists none. The caller frees
 * l->data in any case. */
static vel_status list_load(session_list *l, const vel_directory *in, vel_error *error) {
    *l = (session_list){0};
    int n = snprintf(l->path, sizeof l->path, "%s/SESSIONS", in->path);
    if (n < 0 || (size_t)n >= sizeof l->path)
        return vel_fail(error, VEL_E_INVALID, 0, in->path, 0, "the path is too long");
    vel_status status = file_load(in, l->path, FILE_SIZE_MAX, &l->data, error);
    if (!status && is_intact(&l->data)) {
        l->data.size -= CHECKSUM_SIZE;
        return VEL_OK;
    }
    l->corrupt = !status || status == VEL_E_TOO_LARGE;
    if (!l->corrupt && status != VEL_NOT_FOUND) return status;
    l->data.size = 0;
    status = list_append(l, MAGIC, sizeof MAGIC);
    if (status || l->corrupt) return status;
    return list_append(l, &(session_position){.id = SESSION_FIRST}, sizeof(session_position));
}

static vel_status list_store(session_list *l, const vel_directory *in, vel_error *error) {
    if (list_count(l) > SESSIONS_MAX) {
        memmove(list_items(l), list_items(l) + 1, SESSIONS_MAX * sizeof(session_position));
        l->data.size -= sizeof(session_position);
    }
    uint64_t checksum = xxh3_64(l->data.data, l->data.size, 0);
    vel_status status = list_append(l, &checksum, CHECKSUM_SIZE);
    return status ? status : file_exchange(in, l->path, l->data.data, l->data.size, error);
}

vel_status sessions_begin(const vel_directory *in, uint64_t seq, uint64_t address,
                          vel_error *error) {
    session_list l;
    session_position start = {.seq = seq, .address = address};
    vel_status status = list_load(&l, in, error);
    if (l.corrupt)
        vel_report(REPORT_WARNING, l.path, "the file is corrupt and will be recreated. The next "
                   "backup will be a full one");
    if (!status) status = random_bytes(&start.id, sizeof start.id, error);
    start.id |= SESSION_MARK;
    if (!status) status = list_append(&l, &start, sizeof start);
    if (!status) status = list_store(&l, in, error);
    buffer_free(&l.data);
    return status;
}

vel_status sessions_find(const vel_directory *in, uint64_t seq, uint64_t *id, vel_error *error) {
    session_list l;
    vel_status status = list_load(&l, in, error);
    *id = SESSION_UNKNOWN;
    for (size_t i = 0; !status && i < list_count(&l); i++)
        if (list_items(&l)[i].seq <= seq) *id = list_items(&l)[i].id;
    buffer_free(&l.data);
    return status;
}

vel_status sessions_contain(const vel_directory *in, const session_position *position,
                            bool *contains, vel_error *error) {
    session_list l;
    vel_status status = list_load(&l, in, error);
    *contains = false;
    for (size_t i = status ? 0 : list_count(&l); i-- > 0 && !*contains;) {
        const session_position *start = &list_items(&l)[i];
        *contains = start->id == position->id;
        if (start->seq < position->seq || start->address < position->address) break;
    }
    buffer_free(&l.data);
    return status;
}
