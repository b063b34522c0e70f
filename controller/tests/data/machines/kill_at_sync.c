// Preloaded library that kills the process at its n-th call of fsync, where n is the value of KILL_AT_SYNC.
#define _GNU_SOURCE
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int remaining;

__attribute__((constructor)) static void read_settings(void) {
    const char *number = getenv("KILL_AT_SYNC");
    remaining = number ? atoi(number) : 0;
    // Child processes must not be killed.
    unsetenv("KILL_AT_SYNC");
}

int fsync(int descriptor) {
    if (--remaining == 0) {
        raise(SIGKILL);
    }
    return (int)syscall(SYS_fsync, descriptor);
}
