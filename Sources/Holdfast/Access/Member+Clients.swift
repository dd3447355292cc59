internal import ChunkReplication
internal import ReplicaCore
internal import Transport

// Clients on their way in.
extension Member {
    /// Lets in the owner of the socket, whoever shows a valid token, and the nodes of the other site.
    func admitClient(_ hello: Hello, _ remote: Origin, with welcome: Welcome) -> Admission {
        if remote.isOwner, hello.purpose != .consensus {
            chunks.keeper.expectLocalReaders()
            return accept(Sender(.owner, address: remote.address), hello.purpose, with: welcome)
        }
        return .later { [self] in
            if hello.token.isEmpty, !remote.chain.isEmpty { return await admitSite(hello, remote, with: welcome) }
            do throws(HoldfastError) {
                let sender = try await service.gate.sender(of: hello.token, at: remote.address)
                // These sentences name the cluster and the node, so they come after the token.
                if let (code, sentence) = rules.refusal(of: hello) { return .refuse(code, sentence) }
                return accept(sender, hello.purpose, with: welcome)
            } catch {
                return .refuse(error.code == .unauthenticated ? .unauthenticated : .unavailable, error.message)
            }
        }
    }

    /// Serves the connection of a sender who has proved who it is.
    func accept(_ sender: Sender, _ purpose: Purpose, with welcome: Welcome) -> Admission {
        let holder: ConnectionHolder =
            switch sender.who {
            case .node(let node): .member(node)
            case .token(let id): .client(name: id.description)
            case .owner: .client(name: "owner")
            case .otherSite: .client(name: "other site")
            case .replacedSite, .stranger: .client(name: "")
            }
        return .accept(welcome, for: holder) { [service] connection in
            service.gate.admit(connection, of: sender)
            guard purpose == .bulk else {
                return ServerConnection(service: service, sender: sender, account: connection.account)
            }
            return BulkConnection(
                service: service, sender: sender,
                account: connection.account)
        }
    }
}
