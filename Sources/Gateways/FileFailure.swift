internal import FoundationEssentials
internal import Glibc

/// The system's words for an error of `FileManager`, whose own description names domains and codes.
package func systemReason(for error: any Error) -> String {
    let cause = (error as? CocoaError)?.underlying ?? error
    return (cause as? POSIXError).map { String(cString: strerror($0.code.rawValue)) } ?? "The system has refused it"
}
