/* poller.c: see poller.h. */
#define _GNU_SOURCE
#include "platform/poller.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/epoll.h>
#define HUNG_UP POLLRDHUP
#else
#define HUNG_UP POLLHUP
#endif

struct vel_poller {
    int wake[2];           /* a pipe */
    uint32_t woken;        /* atomic: the pipe contains a byte */
#ifdef __linux__
    int epoll;
#else
    struct pollfd *fds;    /* indexed by key + 1; the first is the pipe */
    uint32_t count, next;  /* next: where the next search starts, for fairness */
#endif
};

static int ms_of(int64_t ns) {
    if (ns < 0) return -1;
    return ns > (int64_t)1000000 * 60000 ? 60000 : (int)((ns + 999999) / 1000000);
}

void poller_wake(vel_poller *p) {
    if (__atomic_exchange_n(&p->woken, 1, __ATOMIC_SEQ_CST)) return;
    while (write(p->wake[1], "", 1) < 0 && errno == EINTR) {}
}

/* Read the byte before clearing `woken`. A thread that calls poller_wake in between writes no byte,
 * but the caller checks for work after this, so the wake-up is not lost. */
static void drain_wake(vel_poller *p) {
    char bytes[8];
    while (read(p->wake[0], bytes, sizeof bytes) < 0 && errno == EINTR) {}
    (void)__atomic_exchange_n(&p->woken, 0, __ATOMIC_SEQ_CST);
}

static bool open_pipe(vel_poller *p) {
    if (pipe(p->wake)) return false;
    for (int i = 0; i < 2; i++) {
        fcntl(p->wake[i], F_SETFD, FD_CLOEXEC);
        fcntl(p->wake[i], F_SETFL, O_NONBLOCK);
    }
    return true;
}

#ifdef __linux__

static struct epoll_event watched(uint32_t key, uint32_t what) {
    struct epoll_event event = {.data.u32 = key};
    if (what & POLLER_READ) event.events |= EPOLLIN;
    if (what & POLLER_WRITE) event.events |= EPOLLOUT;
    if (what & POLLER_ENDED) event.events |= EPOLLRDHUP;
    return event;
}

vel_poller *poller_open(void) {
    vel_poller *p = calloc(1, sizeof *p);
    if (!p) return NULL;
    p->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (p->epoll >= 0 && open_pipe(p)) {
        if (poller_watch(p, p->wake[0], POLLER_WOKEN, POLLER_READ, false)) return p;
        close(p->wake[0]);
        close(p->wake[1]);
    }
    int failed = errno;
    if (p->epoll >= 0) close(p->epoll);
    free(p);
    errno = failed;
    return NULL;
}

void poller_close(vel_poller *p) {
    close(p->epoll);
    close(p->wake[0]);
    close(p->wake[1]);
    free(p);
}

int poller_descriptors(const vel_poller *p, int out[3]) {
    out[0] = p->epoll;
    out[1] = p->wake[0];
    out[2] = p->wake[1];
    return 3;
}

bool poller_watch(vel_poller *p, int fd, uint32_t key, uint32_t what, bool added) {
    struct epoll_event event = watched(key, what);
    return !epoll_ctl(p->epoll, added ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, fd, &event);
}

void poller_remove(vel_poller *p, int fd, uint32_t key) {
    struct epoll_event event = {0};
    (void)key;
    epoll_ctl(p->epoll, EPOLL_CTL_DEL, fd, &event);
}

int poller_wait(vel_poller *p, int64_t ns, poller_event out[POLLER_EVENTS]) {
    struct epoll_event events[POLLER_EVENTS];
    int count = epoll_wait(p->epoll, events, POLLER_EVENTS, ms_of(ns));
    for (int i = 0; i < count; i++) {
        uint32_t what = events[i].events;
        out[i] = (poller_event){events[i].data.u32, 0};
        if (what & EPOLLIN) out[i].what |= POLLER_READ;
        if (what & EPOLLOUT) out[i].what |= POLLER_WRITE;
        if (what & (EPOLLHUP | EPOLLRDHUP | EPOLLERR)) out[i].what |= POLLER_ENDED;
        if (out[i].key == POLLER_WOKEN) drain_wake(p);
    }
    return count < 0 ? 0 : count;
}

#else

#define ENTRIES_MAX 10240u  /* poll rejects more */

vel_poller *poller_open(void) {
    vel_poller *p = calloc(1, sizeof *p);
    struct pollfd *fds = malloc(ENTRIES_MAX * sizeof *fds);  /* unused pages cost nothing */
    if (p && fds && open_pipe(p)) {
        p->fds = fds;
        p->fds[0] = (struct pollfd){.fd = p->wake[0], .events = POLLIN};
        p->count = 1;
        return p;
    }
    free(p);
    free(fds);
    return NULL;
}

void poller_close(vel_poller *p) {
    close(p->wake[0]);
    close(p->wake[1]);
    free(p->fds);
    free(p);
}

int poller_descriptors(const vel_poller *p, int out[3]) {
    out[0] = p->wake[0];
    out[1] = p->wake[1];
    return 2;
}

bool poller_watch(vel_poller *p, int fd, uint32_t key, uint32_t what, bool added) {
    (void)added;
    if (key + 2 > ENTRIES_MAX) {
        errno = EMFILE;
        return false;
    }
    while (p->count < key + 2) p->fds[p->count++].fd = -1;
    short events = (short)((what & POLLER_READ ? POLLIN : 0) | (what & POLLER_WRITE ? POLLOUT : 0));
    if (what & POLLER_ENDED || !what) events |= HUNG_UP;  /* macOS ignores an entry without any */
    p->fds[key + 1] = (struct pollfd){.fd = fd, .events = events};
    return true;
}

void poller_remove(vel_poller *p, int fd, uint32_t key) {
    (void)fd;
    if (key + 1 < p->count) p->fds[key + 1].fd = -1;
}

/* Once poll has seen input that it was not asked to report, it ignores that socket until it
 * returns. So it must be repeated to notice a later hang-up. */
static int64_t longest_wait(const vel_poller *p, int64_t ns) {
    const int64_t repeat_ns = 100000000;
    if (ns >= 0 && ns <= repeat_ns) return ns;
    for (uint32_t i = 0; i < p->count; i++)
        if (p->fds[i].fd >= 0 && !(p->fds[i].events & POLLIN)) return repeat_ns;
    return ns;
}

int poller_wait(vel_poller *p, int64_t ns, poller_event out[POLLER_EVENTS]) {
    int count = 0;
    if (poll(p->fds, p->count, ms_of(longest_wait(p, ns))) <= 0) return 0;
    for (uint32_t n = 0; n < p->count && count < (int)POLLER_EVENTS; n++) {
        uint32_t i = p->next++ % p->count;
        short what = p->fds[i].fd < 0 ? 0 : p->fds[i].revents;
        if (!what) continue;
        out[count] = (poller_event){i ? i - 1 : POLLER_WOKEN, 0};
        if (what & POLLIN) out[count].what |= POLLER_READ;
        if (what & POLLOUT) out[count].what |= POLLER_WRITE;
        if (what & (POLLHUP | POLLERR)) out[count].what |= POLLER_ENDED;
        if (!i) drain_wake(p);
        count++;
    }
    return count;
}

#endif

bool socket_has_hung_up(int fd) {
    struct pollfd p = {.fd = fd, .events = HUNG_UP};
    return poll(&p, 1, 0) > 0 && p.revents & (POLLHUP | HUNG_UP | POLLERR | POLLNVAL);
}
