internal import NIOCore
internal import ReplicaCore
internal import Storage
internal import Synchronization
internal import Transport

/// Finds out who listens at an address. It tells that process nothing, and a node that is still starting answers too.
struct AddressProbe: Sendable {
    /// What is at an address.
    enum Sight: Sendable {
        /// A process that has the key of the first of these certificates.
        case process([[UInt8]])
        /// The machine says that nobody listens there.
        case nobody
        /// No answer. A node may run behind a broken network.
        case silence

        var chain: [[UInt8]]? { if case .process(let chain) = self { chain } else { nil } }

        /// Tells two processes of the same member apart: each makes its own certificate.
        var mark: Digest? { chain?.first.map { SHA256.digest(of: $0) } }
    }

    let loop: any EventLoop
    let settings: TransportSettings

    /// The mark that others see of this process.
    var ownMark: Digest { SHA256.digest(of: settings.identity.certificate) }

    func look(at address: String, patience: TimeAmount = .seconds(1)) async -> Sight {
        guard let endpoint = Endpoint(address) else { return .silence }
        let shown = Mutex<[[UInt8]]?>.Box(nil)
        do throws(TransportError) {
            // The dial always fails, because this node says no hello.
            _ = try await RequestChannel.dial(
                endpoint, purpose: .request,
                greeting: { chain in
                    shown.mutex.withLock { $0 = chain }
                    return .failure(.untrusted("This node only wanted to see the certificates."))
                }, on: loop, settings: settings, deadline: patience)
        } catch {
            if case .connectionRefused = error { return .nobody }
        }
        return shown.mutex.withLock { $0 }.map { .process($0) } ?? .silence
    }
}
