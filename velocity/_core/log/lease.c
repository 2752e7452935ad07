/* lease.c: see lease.h. */
#include "log/lease.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/random.h"
#include "base/thread.h"
#include "base/xxh3.h"
#include "log/fileio.h"
#include "platform/locks.h"
#include "platform/threads.h"

/* In ns. TERM and TIMEOUT are part of the format, and a failover must fit into the default timeout
 * of a shared directory. */
#define INTERVAL ((int64_t)250000000)  /* between heartbeats */
#define TERM ((int64_t)2000000000)     /* the holder relies on a heartbeat for this long */
#define TIMEOUT ((int64_t)3000000000)  /* a successor waits for one for this long */
#define POLL_US 20000
#define ATTEMPTS_MAX 3
#define DISCARDED_NAME ".discarded"
#define SESSION_SIZE 33  /* the lock domain, a hyphen and a random number, in hex */

struct owner_lease {
    int at;                 /* the data directory */
    char session[SESSION_SIZE + 1];
    int64_t expires;        /* on the steady clock; atomic */
    pthread_t thread;
    pthread_mutex_t lock;   /* guards the fields below, and is held during a heartbeat */
    pthread_cond_t wake;
    uint64_t beat;
    bool stop;
};

/* --- files ------------------------------------------------------------------------------------ */

#define ERRNO_OF(call) (RETRY_INTERRUPTED(call) < 0 ? errno : 0)

/* Relative to the data directory, because on some file systems a descriptor of .owner would come to
 * refer to the successor's. */
typedef struct { char text[sizeof LEASE_NAME + 2 * 256]; } lease_path;

static lease_path entry_path(const char *entry) {
    lease_path p;
    snprintf(p.text, sizeof p.text, LEASE_NAME "/%s", entry);
    return p;
}

static lease_path transit_path(const char *session, const char *name) {
    lease_path p;
    snprintf(p.text, sizeof p.text, LEASE_NAME "/%s/%s", session, name);
    return p;
}

static lease_path beat_path(const owner_lease *l, uint64_t beat) {
    lease_path p;
    snprintf(p.text, sizeof p.text, LEASE_NAME "/%s.%llu", l->session, (unsigned long long)beat);
    return p;
}

static bool is_missing(int e) { return e == ENOENT || e == ESTALE; }

/* Replace *names with the entries of a directory, each terminated by 0. Returns 0 or an errno. */
static int list_names(int at, const char *path, vel_buffer *names) {
    int fd = file_open_at(at, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    DIR *d = fd < 0 ? NULL : fdopendir(fd);
    int e = d ? 0 : errno;
    names->size = 0;
    if (!d) return file_close(fd), e;
    for (struct dirent *entry; !e && (entry = directory_next(d));) {
        const char *name = entry->d_name;
        if (strcmp(name, ".") && strcmp(name, "..") && buffer_append(names, name, strlen(name) + 1))
            e = ENOMEM;
    }
    file_close_listing(d);
    return e;
}

/* The name after `name`, or with NULL the first. Returns NULL at the end. */
static const char *next_name(const vel_buffer *names, const char *name) {
    const char *first = (const char *)names->data;
    size_t at = name ? (size_t)(name - first) + strlen(name) + 1 : 0;
    return at < names->size ? first + at : NULL;
}

/* Whether a holder has created an entry, rather than the file system or another program. */
static bool is_of_session(const char *name) {
    return strspn(name, "0123456789abcdef-") == SESSION_SIZE;
}

static bool is_heartbeat(const char *name) { return is_of_session(name) && name[SESSION_SIZE]; }

/* Whether there are entries of sessions, and all have a prefix. */
static bool all_start_with(const vel_buffer *names, const char *prefix) {
    bool any = false;
    for (const char *name = NULL; (name = next_name(names, name));) {
        if (!is_of_session(name)) continue;
        if (strncmp(name, prefix, strlen(prefix))) return false;
        any = true;
    }
    return any;
}

static int create_empty(int at, const char *path) {
    int fd = file_open_at(at, path, O_WRONLY | O_CREAT | O_TRUNC), e = fd < 0 ? errno : 0;
    file_close(fd);
    return e;
}

/* Create a directory that every user of the data directory can empty. */
static int make_directory(int at, const char *path) {
    struct stat parent;
    int e = ERRNO_OF(fstat(at, &parent));
    if (!e) e = ERRNO_OF(mkdirat(at, path, 0777));
    int fd = e ? -1 : file_open_at(at, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd < 0) return e;
    if (ERRNO_OF(fchown(fd, parent.st_uid, parent.st_gid)))
        RETRY_INTERRUPTED(fchown(fd, (uid_t)-1, parent.st_gid));
    RETRY_INTERRUPTED(fchmod(fd, (parent.st_mode & 02777) | 0700));
    file_close(fd);
    return 0;
}

/* NFS and FUSE keep an unlinked file under a hidden name while it is open, which would make .owner
 * impossible to remove. So it is unlinked outside, under a name that anyone may unlink. */
static int discard(int at, const char *path) {
    if (ERRNO_OF(renameat(at, path, at, DISCARDED_NAME))) return ERRNO_OF(unlinkat(at, path, 0));
    RETRY_INTERRUPTED(unlinkat(at, DISCARDED_NAME, 0));
    return 0;
}

/* Remove a file or a directory with its contents. File servers add their own, such as @eaDir. */
static int remove_tree(int at, const char *path) {
    vel_buffer names = {0};
    lease_path child;
    int e = list_names(at, path, &names);
    for (const char *name = NULL; (name = next_name(&names, name));)
        if (snprintf(child.text, sizeof child.text, "%s/%s", path, name) < (int)sizeof child.text)
            (void)remove_tree(at, child.text);
    buffer_free(&names);
    if (e == ENOTDIR || e == ELOOP) return discard(at, path);
    return ERRNO_OF(unlinkat(at, path, AT_REMOVEDIR));
}

/* --- watching another holder ------------------------------------------------------------------ */

/* Identifies the directory within one running kernel, and so the reach of its flock. 0: unknown. */
static uint64_t lock_domain(int at) {
    char kernel[PLATFORM_KERNEL_ID_MAX];
    struct stat st;
    if (!platform_kernel_id(kernel) || ERRNO_OF(fstat(at, &st))) return 0;
    const uint64_t file[] = {(uint64_t)st.st_dev, (uint64_t)st.st_ino};
    return xxh3_64(file, sizeof file, xxh3_64(kernel, strlen(kernel), 0));
}

/* Whether the caller's flock on the directory excludes others. Some file systems grant them all. */
static bool flock_works(int at) {
    int fd = file_open_at(at, ".", O_RDONLY | O_DIRECTORY);
    bool works = fd >= 0 && ERRNO_OF(flock(fd, LOCK_SH | LOCK_NB)) == EWOULDBLOCK;
    file_close(fd);
    return works;
}

/* Whether the holder had the flock that the caller has found free. */
static bool has_exited(int at, const vel_buffer *names) {
    char prefix[SESSION_SIZE];
    uint64_t domain = lock_domain(at);
    snprintf(prefix, sizeof prefix, "%016llx-", (unsigned long long)domain);
    return domain && all_start_with(names, prefix);
}

/* Independent of the order of the names, and never 0. */
static uint64_t hash_names(const vel_buffer *names) {
    uint64_t sum = 0;
    for (const char *name = NULL; (name = next_name(names, name));)
        sum += xxh3_64(name, strlen(name), 0);
    return sum | 1;
}

/* Returns 0 if the entries stay the same for TIMEOUT, EBUSY if they change, or another errno. */
static int await_timeout(int at, const vel_buffer *names) {
    vel_buffer now = {0};
    int64_t end = clock_steady_ns() + TIMEOUT;
    int e = 0;
    for (bool last = false; !e && !last;) {
        usleep(POLL_US);
        last = clock_steady_ns() >= end;
        e = list_names(at, LEASE_NAME, &now);
        if (!e && hash_names(&now) != hash_names(names)) e = EBUSY;
    }
    buffer_free(&now);
    return e;
}

bool lease_exists(const vel_directory *in) {
    return !ERRNO_OF(faccessat(in->fd, LEASE_NAME, F_OK, 0));
}

bool lease_is_held(const vel_directory *in, bool watch) {
    static uint64_t timed_out;  /* the entries of the last lease that did; atomic */
    vel_buffer names = {0};
    bool held = !list_names(in->fd, LEASE_NAME, &names) && !has_exited(in->fd, &names) &&
                hash_names(&names) != atomic_get_relaxed(&timed_out);
    if (held && watch) {
        int e = await_timeout(in->fd, &names);
        if (!e) atomic_set_relaxed(&timed_out, hash_names(&names));
        held = e && !is_missing(e);
    }
    buffer_free(&names);
    return held;
}

/* Remove the lease of a holder that has stopped. The heartbeat goes first: if a cache has hidden a
 * later one, unlinking fails and the holder is undisturbed. Returns 0 or an errno. */
static int evict(int at, bool *timed_out) {
    vel_buffer names = {0};
    int e = list_names(at, LEASE_NAME, &names);
    if (!e && !has_exited(at, &names) && !(e = await_timeout(at, &names))) *timed_out = true;
    for (const char *name = NULL; !e && (name = next_name(&names, name));)
        if (is_heartbeat(name)) e = ERRNO_OF(unlinkat(at, entry_path(name).text, 0));
    for (const char *name = NULL; !e && (name = next_name(&names, name));)
        if (!is_heartbeat(name)) e = remove_tree(at, entry_path(name).text);
    buffer_free(&names);
    return e ? e : ERRNO_OF(unlinkat(at, LEASE_NAME, AT_REMOVEDIR));
}

/* --- holding ---------------------------------------------------------------------------------- */

/* Requires: l->lock. */
static int send_heartbeat(owner_lease *l) {
    int64_t begun = clock_steady_ns();
    int e = ENOENT;
    /* If the reply to a rename was lost, the file already has the next name. */
    for (uint64_t from = l->beat; is_missing(e) && from < l->beat + 2; from++) {
        e = ERRNO_OF(renameat(l->at, beat_path(l, from).text, l->at, beat_path(l, from + 1).text));
        if (!e) l->beat = from + 1;
    }
    if (is_missing(e)) e = ESTALE;
    if (!e || e == ESTALE) atomic_set_relaxed(&l->expires, e ? 0 : begun + TERM);
    return e;
}

int lease_renew(owner_lease *l) {
    pthread_mutex_lock(&l->lock);
    int e = send_heartbeat(l);
    pthread_mutex_unlock(&l->lock);
    return e;
}

bool lease_is_current(const owner_lease *l) {
    return clock_steady_ns() < atomic_get_relaxed(&l->expires);
}

static void *heartbeat_main(void *argument) {
    platform_name_thread("vel-heartbeat");
    owner_lease *l = argument;
    pthread_mutex_lock(&l->lock);
    while (!l->stop) {
        (void)send_heartbeat(l);  /* even ESTALE can be transient */
        cond_wait_ns(&l->wake, &l->lock, INTERVAL);
    }
    pthread_mutex_unlock(&l->lock);
    return NULL;
}

/* Remove this session's entries. .owner stays if it has those of another. */
static void withdraw(const owner_lease *l) {
    (void)remove_tree(l->at, entry_path(l->session).text);
    RETRY_INTERRUPTED(unlinkat(l->at, beat_path(l, l->beat).text, 0));
    RETRY_INTERRUPTED(unlinkat(l->at, LEASE_NAME, AT_REMOVEDIR));
}

/* Returns 0, EEXIST if there is a lease, or another errno. */
static int claim(owner_lease *l) {
    vel_buffer names = {0};
    int e = make_directory(l->at, LEASE_NAME);
    if (e) return e;
    RETRY_INTERRUPTED(unlinkat(l->at, DISCARDED_NAME, 0));  /* left by a crash */
    e = create_empty(l->at, beat_path(l, l->beat).text);
    if (!e) e = make_directory(l->at, entry_path(l->session).text);
    /* After a pause since the first step, .owner may be a successor's. */
    if (!e) e = list_names(l->at, LEASE_NAME, &names);
    if (!e && !all_start_with(&names, l->session)) e = EBUSY;
    if (!e) e = lease_renew(l);
    if (!e) e = thread_start(&l->thread, heartbeat_main, l);
    if (e) withdraw(l);
    buffer_free(&names);
    return e;
}

static void lease_free(owner_lease *l) {
    pthread_mutex_destroy(&l->lock);
    pthread_cond_destroy(&l->wake);
    free(l);
}

vel_status lease_take(const vel_directory *in, owner_lease **out, bool *timed_out,
                      vel_error *error) {
    unsigned long long number, domain = flock_works(in->fd) ? lock_domain(in->fd) : 0;
    vel_status status = random_bytes(&number, sizeof number, error);
    if (status) return status;
    owner_lease *l = calloc(1, sizeof *l);
    if (!l) return VEL_E_NOMEM;
    l->at = in->fd;
    snprintf(l->session, sizeof l->session, "%016llx-%016llx", domain, number);
    pthread_mutex_init(&l->lock, NULL);
    cond_init(&l->wake);
    int e = ENOENT;  /* another process has removed what this one was working on */
    for (int attempts = 0; is_missing(e) && attempts < ATTEMPTS_MAX; attempts++)
        if ((e = claim(l)) == EEXIST && !(e = evict(l->at, timed_out))) e = claim(l);
    if (!e) return *out = l, VEL_OK;
    lease_free(l);
    if (is_missing(e) || e == EBUSY || e == EEXIST || e == ENOTEMPTY) return VEL_E_LOCKED;
    return file_fail(error, e, in->path, "start the heartbeat in " LEASE_NAME);
}

void lease_release(owner_lease *l) {
    if (!l) return;
    pthread_mutex_lock(&l->lock);
    l->stop = true;
    pthread_cond_signal(&l->wake);
    pthread_mutex_unlock(&l->lock);
    pthread_join(l->thread, NULL);
    withdraw(l);
    lease_free(l);
}

/* --- changing the data directory -------------------------------------------------------------- */

static int move_out(const owner_lease *l, const lease_path *transit, const char *name) {
    int e = ERRNO_OF(renameat(l->at, transit->text, l->at, name));
    if (e) (void)discard(l->at, transit->text);
    return e;
}

int lease_create_file(const owner_lease *l, const char *name) {
    lease_path transit = transit_path(l->session, name);
    int e = create_empty(l->at, transit.text);
    return e ? e : move_out(l, &transit, name);
}

int lease_rename_file(const owner_lease *l, const char *from, const char *to) {
    lease_path transit = transit_path(l->session, from);
    int e = ERRNO_OF(renameat(l->at, from, l->at, transit.text));
    return e ? e : move_out(l, &transit, to);
}

int lease_remove_file(const owner_lease *l, const char *name) {
    lease_path transit = transit_path(l->session, name);
    int e = ERRNO_OF(renameat(l->at, name, l->at, transit.text));
    return e ? e : discard(l->at, transit.text);
}
