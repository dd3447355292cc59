/// Bounds of the audit trail.
package enum AuditLimits {
    /// The subject or the detail of an action.
    package static let textBytesMax = 512
    /// Deferred events that one revision carries: 32 KiB at most, which fit a shipment beside the largest transaction.
    static let carriedMax = 16
    /// Records in one page, and their bytes unless there is only one: a page fits a command.
    package static let pageRecordsMax = 2_048
    static let pageBytesMax = 256 << 10
    /// Signatures or deferred events in one page.
    package static let pageItemsMax = 512
    /// A public key or a signature. Those of P-256 have 91 and 72 bytes.
    static let signatureBytesMax = 128
}
