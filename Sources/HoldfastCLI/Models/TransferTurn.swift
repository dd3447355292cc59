internal import Glibc
internal import Holdfast

/// Makes the pushes and pulls of one user take turns while their machine is busy.
///
/// Hundreds of them would leave each other, and a node beside them, too little processor time to meet any deadline.
/// A turn is the name of an abstract socket, which the kernel frees when its process ends.
enum TransferTurn {
    /// So many transfers for each core never wait.
    private static let turnsPerCore = 8
    /// The others wait while more threads than this are ready to run on each core, but no longer than `waitMax`.
    private static let busyLoad = 2
    private static let waitMax = Duration.seconds(600)

    /// Runs `body` when it is its turn.
    static func taking<Value>(isSilent: Bool, _ body: () async throws -> Value) async throws -> Value {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(descriptor) }
        let (begun, line) = (ContinuousClock.now, isSilent ? nil : WaitingLine(for: "other transfers on this machine"))
        let turns = 0..<turnsPerCore * max(sysconf(Int32(_SC_NPROCESSORS_ONLN)), 1)
        while !turns.contains(where: { takes($0, with: descriptor) }), MachineLoad.exceeds(busyLoad),
            .now < begun + waitMax
        {
            try await Task.sleep(for: .milliseconds(.random(in: 1_000...3_000)))
            line?.update(seconds: Int(begun.duration(to: .now).components.seconds), reason: nil)
        }
        line?.update(nil)
        return try await body()
    }

    /// False if another process has this turn. On a system that refuses such sockets, nobody waits.
    private static func takes(_ turn: Int, with descriptor: Int32) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: "\0holdfast-turn-\(getuid())-\(turn)".utf8) }
        return withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0 || errno != EADDRINUSE
            }
        }
    }
}
