// Slows down reads of audit archive blocks, and stalls them while the file $STALL_ARCHIVE exists.
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int fd, void *buffer, size_t length, off64_t offset) {
    char link[64];
    char path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (length > 4096 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".trail")) {
        do {
            usleep(50000);
        } while (access(getenv("STALL_ARCHIVE"), F_OK) == 0);
    }
    return syscall(SYS_pread64, fd, buffer, length, offset);
}
