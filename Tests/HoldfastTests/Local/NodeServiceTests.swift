import Foundation
import Holdfast
import HoldfastService
import Logging
import ServiceLifecycle
import TestSupport
import Testing

@Suite struct NodeServiceTests {
    /// A service that ends at once, and so shuts its group down.
    private struct Done: Service {
        func run() {}
    }

    @Test(.timeLimit(.minutes(5)))
    func `a node stops when its service group shuts down`() async throws {
        let scratch = try ScratchDirectory()
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let node = try HoldfastNode(NodeConfiguration(.local(directory: scratch("store"))), logger: logger)
        let services: [ServiceGroupConfiguration.ServiceConfiguration] = [
            .init(service: NodeService(node)),
            .init(service: Done(), successTerminationBehavior: .gracefullyShutdownGroup),
        ]
        try await ServiceGroup(configuration: .init(services: services, logger: logger)).run()
        #expect(FileManager.default.fileExists(atPath: scratch("store")))
    }
}
