extension Members {
    /// Whether a member may take part from a new address although its old one only does not answer.
    ///
    /// The directory may be a copy, and the original may run behind a broken network. So the original, with all voters
    /// that do not dial the new address, must be no quorum. A sole voter has nobody to ask.
    package func letMove(_ node: UInt64, followedBy followers: [UInt64]) -> Bool {
        voters == [node] && !isJoint || !isQuorum(everyone.filter { $0 == node || !followers.contains($0) })
    }
}
