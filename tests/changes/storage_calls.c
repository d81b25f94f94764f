// A preloaded library for faults.py. Once the program has printed "committing", each call that
// changes, syncs or locks a file is reported on a socket. The reply is 0, or the error to fail with.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((typeof(&name))dlsym(RTLD_NEXT, #name))
#define FORWARD(name, path, ...) (must_fail(#name, path) ? -1 : REAL(name)(__VA_ARGS__))

static _Atomic int is_committing;
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;

static int must_fail(const char *call, const char *path) {
    if (!is_committing) return 0;
    char message[512], error = 0;
    int peer = atoi(getenv("FAULT_SOCKET"));
    snprintf(message, sizeof message, "%s %s", call, path);
    pthread_mutex_lock(&turn);
    if (send(peer, message, strlen(message), 0) < 0 || recv(peer, &error, 1, 0) != 1) abort();
    pthread_mutex_unlock(&turn);
    if (error) errno = error;
    return error;
}

ssize_t write(int fd, const void *bytes, size_t len) {
    struct stat status;
    if (fd == STDOUT_FILENO && memmem(bytes, len, "committing", 10)) is_committing = 1;
    int is_file = fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
    return is_file ? FORWARD(write, "", fd, bytes, len) : REAL(write)(fd, bytes, len);
}

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int is_created = flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE;
    mode_t mode = is_created ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    return is_created ? FORWARD(open64, path, path, flags, mode) : REAL(open64)(path, flags);
}

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    return FORWARD(linkat, to, from_dir, from, to_dir, to, flags);
}

int rename(const char *from, const char *to) { return FORWARD(rename, to, from, to); }
int mkdir(const char *path, mode_t mode) { return FORWARD(mkdir, path, path, mode); }
int rmdir(const char *path) { return FORWARD(rmdir, path, path); }
int unlink(const char *path) { return FORWARD(unlink, path, path); }
int unlinkat(int dir, const char *path, int flags) { return FORWARD(unlinkat, path, dir, path, flags); }
int fsync(int fd) { return FORWARD(fsync, "", fd); }
int fdatasync(int fd) { return FORWARD(fdatasync, "", fd); }
int flock(int fd, int how) { return how & LOCK_UN ? REAL(flock)(fd, how) : FORWARD(flock, "", fd, how); }
