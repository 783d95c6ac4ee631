/* Replaces the two libc functions through which libraries would make a test's run differ from its replay. */

#define _GNU_SOURCE
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* Ends a simulation that spins without letting virtual time pass. */
#define REAL_SECONDS_LIMIT 480
#define START_DATE 1800000000

static int is_seeded, is_simulation;
static _Atomic uint64_t random_state, wall_ms;
static struct timespec started;

__attribute__((constructor)) static void initialize(void) {
    const char *seed = getenv("CONCLAVE_TEST_SEED");
    is_seeded = seed != NULL;
    random_state = is_seeded ? strtoull(seed, NULL, 10) : 0;
    is_simulation = getenv("CONCLAVE_SIM_DIR") != NULL;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &started);
    if (is_simulation) alarm(REAL_SECONDS_LIMIT);
}

/* Seeds hash maps, Tokio's `select!`, election timeouts and IDs. The generator is SplitMix64. */
ssize_t getrandom(void *buffer, size_t length, unsigned int flags) {
    if (!is_seeded) return syscall(SYS_getrandom, buffer, length, flags);
    for (size_t i = 0; i < length; i++) {
        uint64_t bits = random_state += 0x9e3779b97f4a7c15;
        bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
        bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
        ((uint8_t *)buffer)[i] = bits >> 56;
    }
    return length;
}

/* Stops the monotonic clock, which h2 reads directly. The wall clock advances with each reading, so that nodes diverge
 * if their state depends on it. */
int clock_gettime(clockid_t clock, struct timespec *now) {
    if (!is_simulation) return syscall(SYS_clock_gettime, clock, now);
    *now = started;
    if (clock == CLOCK_REALTIME) {
        uint64_t ms = wall_ms++;
        *now = (struct timespec){.tv_sec = START_DATE + ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    }
    return 0;
}
