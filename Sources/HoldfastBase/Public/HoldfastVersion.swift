internal import CHoldfast
internal import Storage

/// Says which Holdfast this is.
public enum HoldfastVersion {
    /// The number of the release.
    public static let number = "0.4.0"

    /// The versions of the C libraries that this process uses, by their names.
    public static var libraries: [String: String] {
        [
            "RocksDB": RowStore.libraryVersion, "OpenSSL": String(cString: chf_openssl_version()),
            "zstd": String(cString: chf_zstd_version()),
        ]
    }
}
