internal import ReplicaCore

extension Access {
    /// What a sender with these rights has tried in vain, in the words of the audit trail; nil if this says too little.
    func attempt(with rights: Rights) -> AuditAction? {
        switch self {
        case .keys(let verb, let keys): AuditAction(verb.action, keys: keys)
        case .models(let verb, let names): AuditAction(verb.action, "\(names)")
        case .cluster(let verb), .somewhere(let verb): AuditAction(verb.action)
        case .all(let parts), .either(let parts): parts.first { !rights.allows($0) }?.attempt(with: rights)
        default: nil
        }
    }
}

extension Verb {
    fileprivate var action: String { (subject == .keys ? "key." : subject == .models ? "model." : "") + word }
}

extension AccessLog {
    /// Logs an error that is on its way to a sender, if it says that the sender lacks a right.
    func answered(_ sender: Sender, with error: HoldfastError) {
        guard error.code == .permissionDenied || error.code == .unauthenticated else { return }
        refused(error.attempt?.verb ?? "request", error.attempt?.subject ?? "", by: sender, reason: error.message)
    }
}
