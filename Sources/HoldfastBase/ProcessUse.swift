internal import Glibc
internal import Storage

/// The memory that this process uses, and the memory and processors that the machine and its cgroups allow it.
package struct ProcessUse: Sendable {
    package let memoryBytes: UInt64
    /// 0 if the system does not tell.
    package let memoryBytesMax: UInt64
    package let processorsMax: Double

    /// The processor time of all threads since the process began.
    package static var processorSeconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Reads `/proc` and the cgroups, and blocks meanwhile.
    package init() { self.init(root: "", processors: sysconf(Int32(_SC_NPROCESSORS_ONLN))) }

    /// Tests set `root` to a folder with their own files.
    package init(root: String, processors: Int) {
        // Most of the files exist only in one version of cgroups. A file that cannot be read sets no limit.
        func lines(_ path: String) -> [[Substring]] {
            String(decoding: (try? PrivateFile.read(root + path)) ?? [], as: UTF8.self).split(separator: "\n")
                .map { $0.split { $0 == " " || $0 == "\t" } }
        }
        func word(after name: Substring, in lines: [[Substring]]) -> Substring {
            lines.first { $0.first == name }?.dropFirst().first ?? ""
        }
        func numbers(_ path: String) -> [UInt64] { lines(path).first?.compactMap { UInt64($0) } ?? [] }
        let status = lines("/proc/self/status")
        memoryBytes = (UInt64(word(after: "RssAnon:", in: status)) ?? 0) << 10
        let allowed = word(after: "Cpus_allowed:", in: status).reduce(0) {
            $0 + ($1.hexDigitValue ?? 0).nonzeroBitCount
        }
        var processorLimits = [Double(processors), Double(allowed)]
        var memoryLimits = [(UInt64(word(after: "MemTotal:", in: lines("/proc/meminfo"))) ?? 0) << 10]
        for group in Self.groups(lines("/proc/self/cgroup"), mounts: lines("/proc/self/mountinfo")) {
            memoryLimits += numbers(group + "/memory.max") + numbers(group + "/memory.limit_in_bytes")
            // Without a limit, the quota is "max" or "-1", and only the period is left.
            let quota = ["/cpu.max", "/cpu.cfs_quota_us", "/cpu.cfs_period_us"].flatMap { numbers(group + $0) }
            if quota.count == 2, quota[1] > 0 { processorLimits.append(Double(quota[0]) / Double(quota[1])) }
        }
        memoryBytesMax = memoryLimits.filter { $0 > 0 }.min() ?? 0
        processorsMax = processorLimits.filter { $0 > 0 }.min() ?? 1
    }

    /// The directories of the process's cgroups and of their parents, whose limits hold too. See cgroups(7) and proc(5).
    private static func groups(_ memberships: [[Substring]], mounts: [[Substring]]) -> [String] {
        var found: [String] = []
        for line in memberships {
            let fields = line.joined(separator: " ").split(
                separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let controller = fields[1].split(separator: ",").first { $0 == "cpu" || $0 == "memory" }
            for mount in mounts where mount.count >= 10 {
                let (type, options) = (mount[mount.count - 3], mount[mount.count - 1].split(separator: ","))
                guard fields[1].isEmpty ? type == "cgroup2" : type == "cgroup" && options.contains(controller ?? "")
                else { continue }
                // A container may have only its own part of the tree mounted.
                let (top, path) = (mount[3].split(separator: "/"), fields[2].split(separator: "/"))
                let below = path.starts(with: top) ? Array(path.dropFirst(top.count)) : []
                found += (0...below.count).map { ([mount[4]] + below.prefix($0)).joined(separator: "/") }
            }
        }
        return found
    }
}
