// Preloaded into a server, this makes each sync take 2 ms, like that of a cloud's network disk.

#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { SYNC_NANOS = 2000000, SECOND_NANOS = 1000000000 };

static int sync_slowly(long call, int file) {
    struct timespec end;
    clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_nsec += SYNC_NANOS;
    end.tv_sec += end.tv_nsec / SECOND_NANOS;
    end.tv_nsec %= SECOND_NANOS;

    int result = (int)syscall(call, file);
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR) {}
    return result;
}

int fsync(int file) { return sync_slowly(SYS_fsync, file); }

int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
