internal import Glibc
internal import Storage

/// How busy the processors of this machine are.
package enum MachineLoad {
    /// Whether more than so many threads for each core are ready to run just now; false if the system does not tell.
    package static func exceeds(_ threads: Int) -> Bool {
        let text = String(decoding: (try? PrivateFile.read("/proc/loadavg")) ?? [], as: UTF8.self)
        let ready = text.split(separator: " ").dropFirst(3).first.flatMap { Int($0.prefix(while: \.isNumber)) } ?? 0
        return ready > threads * sysconf(Int32(_SC_NPROCESSORS_ONLN))
    }
}
