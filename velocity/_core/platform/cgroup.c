/* cgroup.c: see cgroup.h. */
#include "platform/cgroup.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/sysinfo.h>
#endif

#define STATISTICS_MAX 4096       /* bytes of memory.stat, which has about 2,000 */
#define UNLIMITED ((uint64_t)1 << 62)  /* v1 shows the absence of a limit as 2**63 less a page */

typedef struct {
    uint64_t used;
    uint64_t left;       /* below the limit of memory */
    uint64_t swap_left;  /* below the limit of swap */
} figures;

static uint64_t less(uint64_t a, uint64_t b) { return a > b ? a - b : 0; }

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* Read the group's file "memory.NAME" as a string, which is empty on failure. */
static void read_text(const char *group, const char *name, char *text, size_t capacity) {
    char path[PATH_MAX];
    text[0] = 0;
    if (snprintf(path, sizeof path, "%s/memory.%s", group, name) >= (int)sizeof path) return;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return;
    ssize_t size = read(fd, text, capacity - 1);
    close(fd);
    if (size > 0) text[size] = 0;
}

/* Returns `otherwise` for anything but a number, such as "max". */
static uint64_t number_at(const char *text, uint64_t otherwise) {
    return *text >= '0' && *text <= '9' ? smaller(strtoull(text, NULL, 10), UNLIMITED) : otherwise;
}

static uint64_t read_number(const char *group, const char *name, uint64_t otherwise) {
    char text[32];
    read_text(group, name, text, sizeof text);
    return number_at(text, otherwise);
}

static uint64_t statistic(const char *statistics, const char *name, uint64_t otherwise) {
    size_t size = strlen(name);
    for (const char *at = statistics; (at = strstr(at, name)); at += size)
        if ((at == statistics || at[-1] == '\n') && at[size] == ' ')
            return number_at(at + size + 1, otherwise);
    return otherwise;
}

/* The counter `file` includes tmpfs, which the kernel cannot discard. */
static bool read_v2(const char *group, const char *statistics, figures *out) {
    if (statistic(statistics, "inactive_file", UNLIMITED) == UNLIMITED) return false;
    uint64_t current = read_number(group, "current", 0);
    uint64_t reclaimable = statistic(statistics, "active_file", 0) +
                           statistic(statistics, "inactive_file", 0) +
                           statistic(statistics, "slab_reclaimable", 0);
    if (!current) return false;
    out->used = less(current, reclaimable);
    /* memory.high does not count, because it kills no process. */
    out->left = less(read_number(group, "max", UNLIMITED), out->used);
    out->swap_left =
        less(read_number(group, "swap.max", UNLIMITED), read_number(group, "swap.current", 0));
    return true;
}

/* The total of v1 includes kernel caches, and does not show which are reclaimable. Its second limit
 * is on the sum of memory and swap. */
static bool read_v1(const char *statistics, figures *out) {
    out->used = statistic(statistics, "total_rss", 0) + statistic(statistics, "total_shmem", 0);
    uint64_t both_left = less(statistic(statistics, "hierarchical_memsw_limit", UNLIMITED),
                              out->used + statistic(statistics, "total_swap", 0));
    out->left = less(statistic(statistics, "hierarchical_memory_limit", UNLIMITED), out->used);
    out->left = smaller(out->left, both_left);
    out->swap_left = both_left - out->left;
    return out->used != 0;
}

static bool read_figures(const char *group, figures *out) {
    char statistics[STATISTICS_MAX];
    read_text(group, "stat", statistics, sizeof statistics);
    return read_v1(statistics, out) || read_v2(group, statistics, out);
}

static uint64_t free_swap(void) {
#ifdef __linux__
    struct sysinfo machine;
    if (!sysinfo(&machine)) return (uint64_t)machine.freeswap * machine.mem_unit;
#endif
    return 0;
}

bool platform_cgroup_used(const char *group, uint64_t *bytes) {
    figures found;
    if (!read_figures(group, &found)) return false;
    *bytes = found.used;
    return true;
}

uint64_t platform_cgroup_left(const char *group) {
    figures found;
    if (!read_figures(group, &found) || found.left > UNLIMITED / 2) return UINT64_MAX;
    return found.left + (found.swap_left ? smaller(found.swap_left, free_swap()) : 0);
}
