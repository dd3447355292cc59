internal import Glibc

/// What a test expected and did not find; the sentence says which.
package struct Unexpected: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }

    /// The failure of the system call that has just set `errno`.
    init(cannot action: String, _ object: String) {
        let reason = String(cString: strerror(errno))
        description = "cannot \(action) \(object): \(reason)"
    }
}
