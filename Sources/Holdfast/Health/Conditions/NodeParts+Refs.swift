extension NodeParts {
    /// What the leader says while the refs wait for the other site.
    var refConditions: [Condition] {
        guard site.areRefsLate else { return [] }
        return [
            Condition(
                ConditionFacts.Kind.upgradeUnfinished, node: nil,
                "The other site has not confirmed feature version 6. Until then, 'latest' names the highest version, and "
                    + "the cluster refuses new tags and commits to branches. Upgrade all nodes of the other site.",
                "holdfast site status")
        ]
    }
}
