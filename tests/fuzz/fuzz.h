/* fuzz.h: helpers shared by the fuzz targets. Each target is one libFuzzer C file, built and run
 * by tools/fuzz.sh. The input is hostile: every CHECK must hold for any bytes.
 *
 * Targets repair checksums after most mutations, so that inputs reach the decoders.
 */
#ifndef VEL_FUZZ_H
#define VEL_FUZZ_H

#include <signal.h>

#include "base/base.h"

#define CHECK(x) ((x) ? (void)0 : check_failed(#x, __FILE__, __LINE__))
[[noreturn]] static inline void check_failed(const char *what, const char *file, int line) {
    fprintf(stderr, "fuzz: does not hold: %s (%s:%d)\n", what, file, line);
    abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* tools/fuzz.sh limits a run by its CPU time. The kernel then sends SIGXCPU, and libFuzzer shuts
 * down gracefully on SIGUSR1. */
static void end_in_order(int number) {
    (void)number;
    raise(SIGUSR1);
}

__attribute__((constructor)) static void heed_limit(void) {
    signal(SIGXCPU, end_in_order);
}

/* libFuzzer's default mutator. A target whose input has checksums defines
 * LLVMFuzzerCustomMutator, which mutates and then repairs the checksums, except once in
 * SEAL_NOT_IN times. Otherwise the code after the checksum test would never be reached. */
#define SEAL_NOT_IN 16
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t size_max);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned int seed);

#define DEFINE_SEALING_MUTATOR(seal)                                                               \
    size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max,                    \
                                   unsigned int seed) {                                            \
        size = LLVMFuzzerMutate(data, size, size_max);                                             \
        if (seed % SEAL_NOT_IN) seal(data, size);                                                  \
        return size;                                                                               \
    }

#endif
