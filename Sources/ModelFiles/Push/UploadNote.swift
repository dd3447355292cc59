internal import CHoldfast
internal import Glibc
package import HoldfastBase
package import ReplicaCore
internal import Storage

/// A small file that names the upload of a push, so that a repeat of the push finds the upload that it has left.
///
/// The push holds the file's lock, and the system frees the lock when a process dies. So the upload in a note that can
/// be locked is no longer in use. Every call blocks on the disk.
package final class UploadNote: Sendable {
    /// The upload of the last push with this key, if that push did not end well.
    package let earlier: UploadID?
    private let file: OpenModelFile

    /// Nil if an equal push is running, or if this machine has no place for notes. The push then goes on without one.
    package init?(key: String) {
        // Not TMPDIR, which many schedulers make anew for each job.
        let path = "/var/tmp/holdfast-upload-\(geteuid())-\(SHA256.digest(of: Array(key.utf8)).hex.prefix(32))"
        let descriptor = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK, 0o600)
        guard descriptor >= 0 else { return nil }
        file = OpenModelFile(owning: descriptor, path: path)
        // Every user may make files in that directory.
        guard chf_lock_exclusive(descriptor) == 0, let status = try? file.status(), DirectoryHandle.isFile(status),
            status.st_uid == geteuid(), status.st_nlink == 1, let text = try? file.read(count: 32, at: 0)
        else { return nil }
        earlier = text.count == 32 ? UploadID(hex: String(decoding: text, as: UTF8.self)) : nil
    }

    /// Records the upload of this push.
    package func write(_ upload: UploadID) throws(HoldfastError) {
        try Array(upload.hex.utf8).withUnsafeBufferPointer { (bytes) throws(HoldfastError) in
            try file.write(UnsafeRawBufferPointer(bytes), at: 0)
        }
    }

    /// Lets the next push have the note. It is removed, unless it `keepsUpload` and names one.
    package func end(keepsUpload: Bool) {
        // A note that stays by mistake does no harm: the cluster no longer lists its upload.
        if !keepsUpload || (try? file.status().st_size) == 0 { unlink(file.path) }
        chf_unlock(file.descriptor)
    }
}
