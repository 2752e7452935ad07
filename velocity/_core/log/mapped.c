/* mapped.c: see mapped.h. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* MAP_ANONYMOUS */
#endif
#include "log/mapped.h"

#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/seqlock.h"

/* Nodes are reused (map NULL), never freed: the handler reads them without a lock. */
typedef struct mapped_node {
    uint8_t *map;              /* atomic */
    uint64_t size;             /* atomic */
    vel_seqlock reuse;         /* around the change of both */
    uint32_t lost;             /* atomic */
    struct mapped_node *next;  /* immutable */
} mapped_node;

uint32_t mapped_losses;

static mapped_node *nodes;  /* atomic */
static pthread_mutex_t nodes_mutex = PTHREAD_MUTEX_INITIALIZER;  /* serializes writers */
static struct sigaction previous;  /* the previous handler; nodes_mutex, read by on_bus_error */
static uintptr_t page_size;
static volatile sig_atomic_t forwarding;

static bool ever_lost;  /* atomic */

bool mapped_ever_lost(void) { return atomic_get_seq(&ever_lost); }

static mapped_node *node_find(const uint8_t *map) {
    mapped_node *node = atomic_get_acquire(&nodes);
    while (node && atomic_get_acquire(&node->map) != map) node = node->next;
    return node;
}

/* Map a private page over the faulting one. Returns false if it is in no registered mapping, or if
 * mmap fails. */
static bool replace_page(uintptr_t at) {
    mapped_node *node = atomic_get_acquire(&nodes);
    for (; node; node = node->next) {
        uint64_t seen = seqlock_read(&node->reuse), size = atomic_get_relaxed(&node->size);
        uintptr_t map = (uintptr_t)atomic_get_acquire(&node->map);
        if (seqlock_validate(&node->reuse, seen) && map && at >= map && at - map < size) break;
    }
    if (!node) return false;
    atomic_set_seq(&ever_lost, true);
    __atomic_fetch_add(&mapped_losses, 1, __ATOMIC_SEQ_CST);
    if (__atomic_exchange_n(&node->lost, 1, __ATOMIC_SEQ_CST))
        __atomic_fetch_sub(&mapped_losses, 1, __ATOMIC_SEQ_CST);
    return mmap((void *)(at & ~(page_size - 1)), page_size, PROT_READ | PROT_WRITE,
                MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) != MAP_FAILED;
}

static void on_bus_error(int number, siginfo_t *info, void *context) {
    int saved_errno = errno;
    bool handled = info->si_code > 0 && replace_page((uintptr_t)info->si_addr);
    errno = saved_errno;
    if (handled) return;
    bool handles = previous.sa_handler != SIG_DFL && previous.sa_handler != SIG_IGN;
    if (handles && !forwarding) {
        forwarding = 1;  /* it may reinstall this handler and raise the signal again */
        if (previous.sa_flags & SA_SIGINFO) previous.sa_sigaction(number, info, context);
        else previous.sa_handler(number);
        forwarding = 0;
        return;
    }
    signal(number, SIG_DFL);
    raise(number);  /* a fault would recur, but macOS reports a signal from kill() as one too */
}

/* Requires: nodes_mutex. */
static void handler_install(void) {
    struct sigaction now, own = {.sa_sigaction = on_bus_error,
                                 .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESTART};
    page_size = (uintptr_t)sysconf(_SC_PAGESIZE);
    if (sigaction(SIGBUS, NULL, &now) || now.sa_sigaction == on_bus_error) return;
    previous = now;
    sigemptyset(&own.sa_mask);
    sigaction(SIGBUS, &own, NULL);
}

static void before_fork(void) { pthread_mutex_lock(&nodes_mutex); }
static void in_parent(void) { pthread_mutex_unlock(&nodes_mutex); }

/* The mappings are not inherited, and those of the child may get the same addresses. */
static void in_child(void) {
    for (mapped_node *node = nodes; node; node = node->next) {
        node->map = NULL;
        node->lost = 0;
    }
    mapped_losses = 0;
    pthread_mutex_unlock(&nodes_mutex);
}

static void fork_handlers_install(void) { pthread_atfork(before_fork, in_parent, in_child); }

vel_status mapped_begin(uint8_t *map, uint64_t size) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fork_handlers_install);
    pthread_mutex_lock(&nodes_mutex);
    handler_install();
    mapped_node *node = node_find(NULL);
    if (!node && (node = calloc(1, sizeof *node))) {
        node->next = nodes;
        atomic_set_release(&nodes, node);
    }
    if (node) {
        seqlock_begin(&node->reuse);
        atomic_set_relaxed(&node->size, size);
        atomic_set_release(&node->map, map);
        seqlock_end(&node->reuse);
    }
    pthread_mutex_unlock(&nodes_mutex);
    return node ? VEL_OK : VEL_E_NOMEM;
}

void mapped_end(const uint8_t *map) {
    mapped_restored(map);
    pthread_mutex_lock(&nodes_mutex);
    mapped_node *node = node_find(map);
    if (node) atomic_set_release(&node->map, NULL);
    pthread_mutex_unlock(&nodes_mutex);
}

bool mapped_is_lost(const uint8_t *map) {
    const mapped_node *node = node_find(map);
    return node && atomic_get_acquire(&node->lost);
}

void mapped_restored(const uint8_t *map) {
    mapped_node *node = node_find(map);
    if (node && __atomic_exchange_n(&node->lost, 0, __ATOMIC_SEQ_CST))
        __atomic_fetch_sub(&mapped_losses, 1, __ATOMIC_SEQ_CST);
}
