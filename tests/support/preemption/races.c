/* races.c: runs a call once per preemption point, with a rival call at that point.
 *
 * Takes the name of a race, and prints the number of points. A violation fails an assertion.
 */
#include <assert.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "log/mapped.h"
#include "serve/protocol/fast_path.h"
#include "value/projection.h"

static void (*rival)(void);
static int points_left;

void preempt(void) {
    if (rival && points_left-- == 0) rival();
}

#define RACE(call, other) (rival = (other), (void)(call), rival = NULL)

/* --- names ------------------------------------------------------------------------------------ */

static const uint8_t NAME[] = {'x'};
static vel_names *names;

static void reset_names(uint32_t count) {
    names_free(names);
    names = names_new();
    names->seed = 0;  /* the same probes, and so the same points, in each run */
    for (uint32_t number = 0; number < count;) {
        char name[16];
        assert(!names_add(names, (uint8_t *)name, (size_t)sprintf(name, "%u", number), &number));
    }
}

static void add_name(void) {
    uint32_t number;
    assert(!names_add(names, NAME, sizeof NAME, &number) && number);
}

static void add_name_unless_locked(void) {
    if (pthread_mutex_trylock(&names->lock)) return;
    pthread_mutex_unlock(&names->lock);
    add_name();
}

static void last_name_is_numbered(void) {
    reset_names(NAMES_MAX - 1);
    RACE(add_name(), add_name_unless_locked);
}

static bool accepts_inline(uint8_t name) {
    const uint8_t body[] = {1, 0, 1, name, TAG_NULL};
    const char *why;
    return !fast_path_check_body(body, sizeof body, names, &why);
}

static void send_name_inline(void) { assert(!accepts_inline(*NAME)); }

static void last_name_is_refused_inline(void) {
    reset_names(NAMES_MAX - 1);
    RACE(add_name(), send_name_inline);
    assert(accepts_inline('y'));
}

/* --- projections ------------------------------------------------------------------------------ */

static projection_node nodes[] = {{.first = 1, .count = 1}, {.name = NAME, .size = sizeof NAME}};

static void project(void) {
    alignas(8) uint8_t empty[128] = {sizeof empty};
    vel_record r;
    vel_buffer out = {0};
    record_read(empty, &r);
    store_u32(empty, (uint32_t)(r.body + 1 - empty));  /* the body is a field count of 0 */
    assert(!projection_append(&(vel_projection){PROJECTION_LISTED, nodes, names}, empty, &out));
    buffer_free(&out);
}

static void add_name_and_project(void) {
    add_name();
    project();
}

/* A real rival could still be comparing its fields with the number. */
static void projection_keeps_a_new_name(void) {
    reset_names(0);
    nodes[1].number = 0;
    RACE(project(), add_name_and_project);
    assert(nodes[1].number == names_find(names, NAME, sizeof NAME));
}

/* --- mappings --------------------------------------------------------------------------------- */

static size_t page;
static uint8_t *other;

/* The old address with the new size would cover the faulting page, which lies between the two. */
static void replace_other_mapping(void) {
    mapped_end(other);
    other += 2 * page;
    assert(!mapped_begin(other, 2 * page));
}

static void fault_is_charged_to_its_mapping(void) {
    FILE *empty = tmpfile();
    page = (size_t)getpagesize();
    other = mmap(NULL, 4 * page, PROT_WRITE, MAP_SHARED, fileno(empty), 0);
    uint8_t *own = other + page;
    assert(!mapped_begin(own, page) && !mapped_begin(other, page));
    RACE(*(volatile uint8_t *)own = 1, replace_other_mapping);
    assert(mapped_lost(own) && !mapped_lost(other));
}

#define NAMED(race) {#race, race}
static const struct { const char *name; void (*run)(void); } RACES[] = {
    NAMED(last_name_is_numbered),
    NAMED(last_name_is_refused_inline),
    NAMED(projection_keeps_a_new_name),
    NAMED(fault_is_charged_to_its_mapping),
};

int main(int argc, char **argv) {
    int point = 0;
    for (size_t i = 0; i < sizeof RACES / sizeof *RACES; i++) {
        if (strcmp(RACES[i].name, argv[1])) continue;
        do {
            points_left = point++;
            RACES[i].run();
        } while (points_left < 0);
    }
    printf("%d\n", point - 1);
}
