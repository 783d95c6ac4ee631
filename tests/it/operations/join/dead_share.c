// Imitates a share whose server is down. While the file $SHARE.down exists, calls that name a path below $SHARE block.
// A blocked listing creates the directory $SHARE.listing.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static void wait_for_share(const char *path, int is_listing) {
    const char *share = getenv("SHARE");
    if (strncmp(path, share, strlen(share)) != 0) {
        return;
    }
    char down[4096];
    char listing[4096];
    snprintf(down, sizeof down, "%s.down", share);
    snprintf(listing, sizeof listing, "%s.listing", share);
    while (access(down, F_OK) == 0) {
        if (is_listing) {
            mkdir(listing, 0700);
        }
        usleep(50000);
    }
}

DIR *opendir(const char *path) {
    DIR *(*real)(const char *) = dlsym(RTLD_NEXT, "opendir");
    wait_for_share(path, 1);
    return real(path);
}

char *realpath(const char *path, char *resolved) {
    char *(*real)(const char *, char *) = dlsym(RTLD_NEXT, "realpath");
    wait_for_share(path, 0);
    return real(path, resolved);
}

int statx(int directory, const char *path, int flags, unsigned mask, struct statx *result) {
    int (*real)(int, const char *, int, unsigned, struct statx *) = dlsym(RTLD_NEXT, "statx");
    // Rust's standard library probes for this call with null pointers, which the header rules out.
    const char *volatile nullable = path;
    if (nullable) {
        wait_for_share(path, 0);
    }
    return real(directory, path, flags, mask, result);
}
