#define _GNU_SOURCE
#include "CHoldfast.h"
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

int chf_fallocate(int descriptor, off_t offset, off_t length) {
    return fallocate(descriptor, 0, offset, length) == 0 ? 0 : errno;
}

int chf_start_writeout(int descriptor, off_t offset, off_t length) {
    return sync_file_range(descriptor, offset, length, SYNC_FILE_RANGE_WRITE) == 0 ? 0 : errno;
}

int chf_rename_exclusive(const char *from, const char *to) {
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) return 0;
    // NFS, ZFS before 2.2 and many FUSE mounts lack the flag, and a sandbox may forbid the call.
    if (errno != EINVAL && errno != ENOSYS && errno != EOPNOTSUPP && errno != EPERM) return errno;
    struct stat status;
    if (lstat(to, &status) == 0) return EEXIST;
    return errno == ENOENT && rename(from, to) == 0 ? 0 : errno;
}

int chf_o_direct(void) { return O_DIRECT; }
int chf_o_dsync(void) { return O_DSYNC; }
int chf_o_cloexec(void) { return O_CLOEXEC; }

int chf_set_direct(int descriptor, int is_on) {
    const int flags = fcntl(descriptor, F_GETFL);
    return flags >= 0 && fcntl(descriptor, F_SETFL, is_on ? flags | O_DIRECT : flags & ~O_DIRECT) == 0 ? 0 : errno;
}

void chf_keep_freed_memory(int block_bytes, int total_bytes) {
    // Only advice: an allocator that does not know these settings works as before.
    (void)mallopt(M_MMAP_THRESHOLD, block_bytes);
    (void)mallopt(M_TRIM_THRESHOLD, total_bytes);
    // Else the heap of each thread gives its memory back by itself.
    (void)mallopt(M_TOP_PAD, total_bytes);
}

void chf_share_heaps(int count) { (void)mallopt(M_ARENA_MAX, count); }

void chf_release_freed_memory(void) { (void)malloc_trim(0); }

void chf_name_thread(const char *name) {
    char kept[16];
    snprintf(kept, sizeof kept, "%s", name);
    pthread_setname_np(pthread_self(), kept);
}

ssize_t chf_copy_file_range(int from, int to, size_t count) { return copy_file_range(from, NULL, to, NULL, count, 0); }

int chf_lock_exclusive(int descriptor) { return flock(descriptor, LOCK_EX | LOCK_NB) == 0 ? 0 : errno; }

void chf_unlock(int descriptor) { (void)flock(descriptor, LOCK_UN); }

int chf_random(void *bytes, size_t count) {
    uint8_t *p = bytes;
    while (count > 0) {
        ssize_t got = getrandom(p, count, 0);
        if (got < 0) {
            if (errno == EINTR) continue;
            return errno;
        }
        p += got;
        count -= (size_t)got;
    }
    return 0;
}

int chf_lasting_inode(int descriptor, uint64_t *inode) {
    struct stat file;
    struct statfs system;
    if (fstat(descriptor, &file) != 0 || fstatfs(descriptor, &system) != 0) return errno;
    switch ((uint32_t)system.f_type) {
    // FUSE, CIFS, SMB2, FAT and exFAT, from linux/magic.h.
    case 0x65735546: case 0xFF534D42: case 0xFE534D42: case 0x4d44: case 0x2011BAB0: *inode = 0; break;
    default: *inode = file.st_ino;
    }
    return 0;
}

// Whether a file's time lies less than `seconds` back. A server's clock may be a little ahead.
static int is_within(double seconds, struct timespec changed, struct timespec now) {
    double age = difftime(now.tv_sec, changed.tv_sec) + (now.tv_nsec - changed.tv_nsec) / 1e9;
    return age > -3 && age < seconds;
}

// Whether a write at `now` may give a file the same time again. FAT counts in steps of two seconds, and the kernel's
// clock in steps of up to 10 ms.
static int is_fresh(struct timespec changed, struct timespec now) {
    return is_within(changed.tv_nsec == 0 ? 3 : 0.02, changed, now);
}

int chf_may_hide_writes(int descriptor) {
    struct timespec now;
    return clock_gettime(CLOCK_REALTIME, &now) != 0 || chf_may_hide_writes_at(descriptor, now);
}

int chf_may_hide_writes_at(int descriptor, struct timespec now) {
    struct stat file;
    struct statfs system;
    if (fstat(descriptor, &file) != 0 || fstatfs(descriptor, &system) != 0) return 1;
    if (is_fresh(file.st_ctim, now) || is_fresh(file.st_mtim, now)) return 1;
    switch ((uint32_t)system.f_type) {
    // NFS, CIFS and SMB2 write changed pages back before they tell a file's times.
    case 0x6969: case 0xFF534D42: case 0xFE534D42: return 0;
    // tmpfs, ramfs and hugetlbfs write nothing back, so a page that is mapped once stays writable without a trace.
    case 0x01021994: case 0x858458F6: case 0x958458F6: return 1;
    // On overlayfs, a mapping holds only the file underneath, so it does not prevent a lease.
    case 0x794c7630: break;
    default:
        // Only a file without writers gets a lease. One that comes meanwhile sends a signal, and SIGURG is ignored.
        if (fcntl(descriptor, F_SETSIG, SIGURG) != 0) break;
        if (fcntl(descriptor, F_SETLEASE, F_RDLCK) == 0) return fcntl(descriptor, F_SETLEASE, F_UNLCK) != 0;
        if (errno == EAGAIN) return 1;
    }
    // One write(2) of up to 2 GiB changes the times only when it begins. It may still be running.
    if (is_within(600, file.st_ctim, now)) return 1;
    // Once a page is written back, the next write to it changes the times. A small file is quicker to read again.
    return file.st_size < 1 << 20 || (fdatasync(descriptor) != 0 && errno != EINVAL && errno != EROFS);
}

int chf_peer_is_owner(int socket) {
    struct ucred peer;
    socklen_t length = sizeof peer;
    if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0) return -1;
    return peer.uid == geteuid() || peer.uid == 0;
}
