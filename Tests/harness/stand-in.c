// A library (LD_PRELOAD) that keeps two things of this machine out of a store.
//
// Every backup holds the program, which is far too large for these tests. So the program gets the file
// HOLDFAST_STAND_IN when it opens itself. And RocksDB writes the name of the host into its tables.
// Only the suite Released hides that name. The other suites set KEEPS_HOST_NAME.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int open(const char *path, int flags, ...) {
    int (*next)(const char *, int, ...) = (int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open");
    mode_t mode = 0;
    if ((flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE) {
        va_list rest;
        va_start(rest, flags);
        mode = va_arg(rest, mode_t);
        va_end(rest);
    }
    const char *stand_in = getenv("HOLDFAST_STAND_IN");
    return next(stand_in && strcmp(path, "/proc/self/exe") == 0 ? stand_in : path, flags, mode);
}

#ifndef KEEPS_HOST_NAME
int gethostname(char *name, size_t count) {
    snprintf(name, count, "localhost");
    return 0;
}
#endif
