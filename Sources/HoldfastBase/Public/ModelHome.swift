package import Primitives

/// The models that a name means, as `Store.home(of:)` finds them. The Hub ignores the letter case of names, and it
/// redirects the old names of a model.
public struct ModelHome: Codable, Sendable, Hashable {
    /// True if somebody has ever pushed a version under this name, ignoring letter case.
    public var wasPushed = false
    /// Those pushed models that the name may mean and the caller may pull. An exact name stands alone.
    public var pushed: [String] = []
    /// The model that keeps what was fetched under this name.
    public var fetched: String?
    /// The model that a reader of this name gets; nil if there is none, or more than one.
    public var name: String?
    /// Where a reader looks that has found nothing under exactly this name. A deleted model does not give way to its twin.
    /// If this is not `name`, only its fetched versions count.
    public var fallback: String?
    /// Whether the caller may pull neither this name nor a model that it means. The other fields then say nothing.
    public var isHidden = false
    /// Clients of 0.3.0 need this field during a rolling upgrade.
    private var keepsBranchesApart = true
    /// The revision of the answer.
    public var revision: Revision = 0
    /// The revision to which the cluster has jumped at its last forced promotion, recovery or restore. A name that
    /// Holdfast numbers by itself must not get a lower number, because a lost version may have had that.
    package var leap: Revision?
    /// True if the cluster may have lost versions, but has yet to make that jump. Its next command makes it.
    package var isLeapDue: Bool?
    /// Whether somebody has ever pushed a model of the name's organisation. Nil unless the caller has asked for that.
    package var organisationWasPushed: Bool?

    /// - Parameters:
    ///   - mayShare: whether this name may mean this other model.
    ///   - wasPushed: is asked about the model that a pointer names.
    package init<Failure>(
        of asked: String, among spellings: [ModelSpelling], mayPull: (String) -> Bool, mayShare: (String) -> Bool,
        wasPushed: (String) throws(Failure) -> Bool
    ) throws(Failure) {
        func isUsable(_ name: String) -> Bool { mayPull(name) && mayShare(name) }
        let found = ModelSpelling.home(of: asked, among: spellings, mayShare: isUsable)
        (pushed, fetched) = (found.pushed.filter(isUsable), found.fetched.flatMap { isUsable($0) ? $0 : nil })
        isHidden = !mayPull(asked) && pushed.isEmpty && fetched == nil
        self.wasPushed = !found.pushed.isEmpty && !isHidden
        if self.wasPushed {
            name = pushed.count == 1 ? pushed.first : nil
        } else if let fetched, try !wasPushed(fetched) {
            name = fetched
        }
        let isOwn = !isHidden && spellings.contains { $0.name == asked && $0.wasPushed }
        fallback = isOwn ? asked : self.wasPushed ? name : fetched
    }
}
