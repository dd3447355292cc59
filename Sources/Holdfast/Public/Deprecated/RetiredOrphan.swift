extension SiteOrphan.Change {
    /// The retirement of a version of which only the name is known.
    @available(*, deprecated, message: "A retirement is .published with a version whose `retired` is true.")
    public static func retired(name: String, version: String) -> SiteOrphan.Change {
        .published(
            ModelVersion(
                name: name, version: version, root: "", revision: 0, bytes: 0, files: 0, chunks: 0,
                publishedMilliseconds: 0, retired: true))
    }
}
