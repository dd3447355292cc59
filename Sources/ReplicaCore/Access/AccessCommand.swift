/// A command that changes tokens or roles. The answer is `Outcome.done`. All but `deleteRole` repeat harmlessly.
package enum AccessCommand: Sendable, Hashable {
    /// Only an owner may make a client's token that is local: it is the way back into a standby.
    case create(TokenRecord)
    /// Revokes, suspends or resumes a token. `isLocal` is that of its record.
    case setState(TokenID, TokenRecord.State, isLocal: Bool)
    case setRole(RoleRecord)
    case deleteRole(String)
    /// Names the token of the first administrator. Only the first such command counts.
    case found(TokenID, secretHash: Digest)
    /// Copies the token of the first administrator into the system keys, so that it reaches the standby.
    case shareFirst
    /// Uses up a join or enrolment token. The same user may repeat it.
    case use(TokenID, TokenRecord.Kind, by: Digest)

    /// Apply also checks that the sender gives away no more than it has.
    var access: Access {
        switch self {
        case .create, .setRole, .deleteRole: .cluster(.access)
        // Everybody may revoke their own token.
        case .setState(_, let state, _): state == .revoked ? .clients : .cluster(.access)
        case .shareFirst: .everything
        case .found, .use: .members
        }
    }

    /// Whether it may make a revision, which only a primary does.
    var isWrite: Bool {
        switch self {
        case .create(let token): !token.isLocal
        case .setState(_, _, let isLocal): !isLocal
        case .setRole, .deleteRole, .shareFirst: true
        case .found, .use: false
        }
    }

    /// Why this command can never be applied, if so.
    var refusal: Refusal? {
        switch self {
        case .create(let token): token.refusal
        case .setRole(let role): role.refusal
        case .deleteRole(let name): RoleRecord.refusal(ofName: name)
        case .setState, .found, .shareFirst, .use: nil
        }
    }
}

extension AccessCommand: Coded {
    package static var codedName: String { "access command" }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .create(let token):
            writer.byte(1)
            token.encode(into: &writer)
        case .setState(let id, let state, let isLocal):
            writer.byte(2)
            id.encode(into: &writer)
            writer.byte(state.rawValue)
            writer.bool(isLocal)
        case .setRole(let role):
            writer.byte(3)
            role.encode(into: &writer)
        case .deleteRole(let name):
            writer.byte(4)
            writer.text(name)
        case .found(let id, let hash):
            writer.byte(5)
            id.encode(into: &writer)
            writer.digest(hash)
        case .shareFirst: writer.byte(6)
        case .use(let id, let kind, let user):
            writer.byte(7)
            id.encode(into: &writer)
            writer.byte(kind.rawValue)
            writer.digest(user)
        }
    }

    package static func decode(from reader: inout ByteReader) throws(DecodeError) -> AccessCommand {
        switch try reader.byte() {
        case 1: return .create(try .decode(from: &reader))
        case 2:
            return .setState(
                try .decode(from: &reader), try reader.tag(of: "state of a token"), isLocal: try reader.bool())
        case 3: return .setRole(try .decode(from: &reader))
        case 4: return .deleteRole(try reader.text())
        case 5: return .found(try .decode(from: &reader), secretHash: try reader.digest())
        case 6: return .shareFirst
        case 7: return .use(try .decode(from: &reader), try reader.tag(of: "kind of a token"), by: try reader.digest())
        case let tag: throw .unknownTag(what: codedName, tag)
        }
    }
}
