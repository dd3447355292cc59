internal import Primitives
internal import ReplicaCore

/// The rules for names of objects. They are the same in every store, and no valid name leaves its store.
enum ObjectName {
    /// Whether the name has only the allowed characters, and no part that is empty, `.` or `..`.
    static func isValid(_ name: String) -> Bool {
        var name = name
        return name.withUTF8 { bytes in
            guard bytes.count <= StoreLimits.nameBytesMax else { return false }
            var (length, dots, index) = (0, 0, 0)
            while index <= bytes.count {
                let byte = index < bytes.count ? bytes[index] : 0x2f
                index += 1
                if byte == 0x2f {
                    if (length == dots && length <= 2) || length > 255 { return false }
                    (length, dots) = (0, 0)
                } else {
                    guard byte.isNameByte else { return false }
                    length += 1
                    if byte == 0x2e { dots += 1 }
                }
            }
            return true
        }
    }

    /// Throws `invalidArgument` unless the name is valid.
    static func check(_ name: String) throws(Refusal) {
        guard isValid(name) else { throw refusal(name) }
    }

    /// Throws `invalidArgument` unless a valid name can begin with the prefix.
    static func check(prefix: String) throws(Refusal) {
        guard isValid(prefix) || isValid(prefix + "a") else { throw refusal(prefix) }
    }

    /// The folders of a name or prefix, and what follows the last `/`.
    static func split(_ name: String) -> (folders: [String], last: String) {
        let parts = name.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        return (parts.dropLast(), parts.last ?? "")
    }

    private static func refusal(_ name: String) -> Refusal {
        Refusal(
            .invalidArgument,
            "\(String(name.prefix(100)).debugDescription) is not a name for an object. Use letters, digits, '.', "
                + "'_' and '-', with '/' between the parts.")
    }
}
