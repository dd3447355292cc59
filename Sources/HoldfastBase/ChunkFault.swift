package import ReplicaCore
package import Storage

/// What the failures of rows, chunk files and peers mean to a caller.
package enum ChunkFault {
    /// Rows that cannot be read.
    package static func rows(_ error: any Error) -> HoldfastError {
        switch error {
        case let known as HoldfastError: known
        case let known as RowError: rows(known)
        case QueryError.rows(let known): rows(known)
        case QueryError.refused(let refusal): refused(refusal)
        default: HoldfastError(.unavailable, "The node cannot read its data: \(error)")
        }
    }

    private static func rows(_ error: RowError) -> HoldfastError {
        HoldfastError(
            error.isCorruption ? .corrupted : .unavailable, "The node cannot read its data: \(error.message)")
    }

    /// A chunk file that cannot be written or read.
    package static func store(_ error: ChunkError) -> HoldfastError {
        let code: HoldfastError.Code =
            switch error.cause {
            case .nameMismatch: .invalidArgument
            case .missing: .notFound
            case .noSpace: .resourceExhausted
            case .damagedInPlace: .corrupted
            case .bufferTooSmall, .inputOutput: .unavailable
            }
        return HoldfastError(code, error.message, details: error.deniedPath.map { ["denied": $0] } ?? [:])
    }

    /// A command that was refused when it was applied.
    package static func refused(_ refusal: Refusal) -> HoldfastError {
        HoldfastError(HoldfastError.Code(rawValue: refusal.code.rawValue) ?? .unavailable, refusal.message)
    }

    package static func noUpload(_ upload: UploadID) -> HoldfastError {
        HoldfastError(
            .notFound, "Upload \(upload) is not open: it was aborted or has expired. Push the model again.",
            details: ["upload": upload.hex])
    }

    /// The name under which the answer for a chunk that nothing names any more carries the revision of the node that says so.
    package static let freedAt = "freedAt"

    /// A chunk that nothing names at `revision`.
    package static func deleted(_ id: ChunkID, at revision: UInt64) -> HoldfastError {
        HoldfastError(
            .notFound,
            "The version was deleted for good, so its bytes are gone. List the models with: holdfast model list",
            details: [freedAt: String(revision), "chunk": id.hex])
    }

    /// A question that only rows that can be relied on answer.
    package static func quarantined(_ node: UInt64) -> HoldfastError {
        HoldfastError(
            .unavailable, "Node \(node) is quarantined, because its data may be wrong. Ask another node.",
            details: ["quarantined": String(node)])
    }

    /// No member has this published chunk: all of them were asked, and all said so.
    ///
    /// - Parameter object: what is wrong with its object in the bucket, if it has one.
    package static func nowhere(_ id: ChunkID, hasOtherSite: Bool, object: String? = nil) -> HoldfastError {
        var details = [nowhere: "true", "chunk": id.hex]
        details["object"] = object
        if hasOtherSite { details["otherSite"] = "true" }
        return HoldfastError(.notFound, "No node of this cluster has chunk \(id).", details: details)
    }

    /// What an error means to somebody who reads `model`: a node knows only the chunk, and people know only the model.
    package static func reading(_ model: ModelVersion, _ error: HoldfastError) -> HoldfastError {
        guard isGone(error) else { return error }
        let what = "\(model.name)@\(model.version)"
        var error = error
        if !isNowhere(error) {
            error.message =
                "\(what) was deleted, and its bytes are gone. See what is left with: holdfast model list"
        } else if error.details["otherSite"] != nil {
            error.message =
                "Some bytes of \(what) are missing at this site, which asks the other site for them. Try again in a "
                + "minute, and push the model again if they stay missing."
        } else {
            error.message =
                "Some bytes of \(what) are missing on every node. Push the model again, or restore a backup that has it."
        }
        if let object = error.details["object"] { error.message += " " + object }
        return error
    }

    /// The detail of an error that says that the bucket cannot be read.
    package static let bucket = "bucket"

    /// A chunk is only in the bucket, which gives nothing for this reason.
    package static func bucketFailed(_ reason: String) -> HoldfastError {
        HoldfastError(
            .unavailable, "A part of the model is only in the bucket, and the bucket cannot be read. \(reason)",
            details: [bucket: "unavailable"])
    }

    package static func isNowhere(_ error: HoldfastError) -> Bool { error.details[nowhere] != nil }

    /// Whether nobody can have the chunk any more: every member lacks it, or its model was deleted.
    package static func isGone(_ error: HoldfastError) -> Bool { isNowhere(error) || error.details[freedAt] != nil }

    private static let nowhere = "nowhere"

    package static func missing(_ id: ChunkID) -> HoldfastError {
        HoldfastError(.notFound, "This node does not have chunk \(id). Ask another node.")
    }
}
