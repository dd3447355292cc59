internal import NIOCore
internal import Synchronization
internal import Transport

/// Where the parts of a member report to it. It is made first, so that every part may have it from the beginning.
///
/// Threads, links and consensus report to each other in a circle, so something has to be there before its time. `open` is the only step of the wiring that
/// comes late: nothing runs before it.
final class Inbox: Sendable {
    private struct Opened {
        weak var member: Member?
    }

    let loop: any EventLoop
    private let opened = Mutex(Opened())

    init(loop: any EventLoop) { self.loop = loop }

    /// All parts are there. Called once, at the end of making the member.
    func open(by member: Member) { opened.withLock { $0.member = member } }

    /// The member, for whoever reports on a thread of its own; nil once it is gone.
    var member: Member? { opened.withLock { $0.member } }

    /// The member's answer to a hello.
    func admit(_ hello: Hello, _ remote: Origin) -> Admission {
        member?.admit(hello, remote) ?? .refuse(.unavailable, "The node is starting. Try again in a moment.")
    }

    /// Reports something on the control loop. Dropped when the member is gone.
    func post(_ report: @escaping @Sendable (Member) -> Void) {
        loop.execute { if let member = self.member { report(member) } }
    }
}
