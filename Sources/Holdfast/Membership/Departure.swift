internal import RaftCore
internal import ReplicaCore
internal import Storage
internal import Transport

/// The end of a node that is told that it belongs to its cluster no more: it says so durably and stops.
struct Departure: Sendable {
    let directory: DataDirectory
    let fault: Member.Fault

    /// Most of the other voters refuse this node, for this reason. The node stops only if the reason can never change.
    func refused(_ code: RefusalCode, _ sentence: String) {
        switch code {
        case .otherIncarnation, .featureVersion, .runsElsewhere:
            fault.report(HoldfastError(.incompatible, sentence))
        case .removed:
            do throws(DirectoryError) {
                try directory.recordRemoval(sentence)
            } catch {
                // It is told again at the next start.
            }
            fault.report(HoldfastError(.incompatible, sentence))
        default:
            break
        }
    }
}
