internal import Foundation
internal import Holdfast
internal import Logging

/// The settings of `serve`, from flags, environment and file: the first that says something wins.
struct ServeSettings {
    /// Every setting by its one name: in Swift, in the file and in the documentation. The environment writes
    /// `rowCacheBytes` as `HOLDFAST_ROW_CACHE_BYTES`, the command line as `--row-cache-bytes`.
    enum Name: String, CaseIterable {
        case data, listen, join, replace, heartbeatMilliseconds, electionMilliseconds,
            timeoutMilliseconds
        case rowCacheBytes, uploadIdleMilliseconds, sweepMilliseconds, historyMilliseconds, auditMilliseconds
        case logBytesMax, logEntriesMax, absenceMilliseconds, snapshotBytesPerSecond
        case encrypt, allowUnencrypted, keyFile, advertise, secretFile
        case spare, replaceAfterMilliseconds, replaceGapMilliseconds
        case alertCommand, joinToken, certificateMilliseconds, certificateNames
        case scrubMilliseconds, scrubBytesPerSecond, autoSuspend, chunkForm
        case cacheBytes, bucketDelayMilliseconds, bucketScrubBytesPerSecond
        case bucketScrubPercent, bucketGraceMilliseconds, bucketGraceMillisecondsMax
        case slowLearningMilliseconds, slowSampleMilliseconds
        case transferThreads, featureVersionMax, logLevel

        /// The name of the environment's variable.
        var variable: String { "HOLDFAST_" + words("_").uppercased() }

        /// The name of the flag.
        var flag: String { "--" + words("-") }

        private func words(_ separator: String) -> String {
            rawValue.reduce(into: "") { text, character in
                text += character.isUppercase ? separator + character.lowercased() : String(character)
            }
        }
    }

    /// Where a value was said, for messages.
    private struct Value {
        var text: String
        var origin: String
    }

    private var values: [Name: Value] = [:]

    /// Layers the sources. `flags` are the texts that the command line gave; `file` is the content of `--config`.
    init(
        flags: [Name: String], environment: [String: String], file: String? = nil, fileName: String = ""
    ) throws(Failure) {
        if let file { try take(SettingsFile.entries(in: file, named: fileName)) }
        for name in Name.allCases {
            if let text = environment[name.variable], !text.isEmpty {
                values[name] = Value(text: text, origin: name.variable)
            }
            if let text = flags[name] { values[name] = Value(text: text, origin: name.flag) }
        }
    }

    /// The node's configuration. A member's directory must be named somewhere.
    func configuration() throws(Failure) -> NodeConfiguration {
        guard let data = values[.data], !data.text.isEmpty else {
            throw .usage("The node needs a directory for its data (or HOLDFAST_DATA): holdfast serve --data DIR")
        }
        var configuration = NodeConfiguration(.member(directory: try TypedPath.read(data.text, from: data.origin)))
        configuration.foundsCluster = true
        configuration.isEmbedded = false
        configuration.program = BackupCommand.program
        if let listen = values[.listen] { configuration.listen = try Endpoint.check(listen.text, portZero: true) }
        if let join = values[.join] { configuration.join = try Place.list([join.text]) }
        if let own = values[.advertise] { configuration.advertise = try Endpoint.check(own.text, portZero: false) }
        if let file = values[.secretFile] {
            configuration.secretFile = try TypedPath.read(file.text, from: file.origin)
        }
        if let token = values[.joinToken] {
            do {
                configuration.joinToken = try Token(token.text)
            } catch {
                throw .usage(
                    "\(token.origin) is no whole token. Copy it again, or make one: holdfast access token create --join"
                )
            }
        }
        try set(.certificateMilliseconds, &configuration.certificateMilliseconds)
        configuration.certificateNames =
            values[.certificateNames]?.text.split { $0 == "," || $0 == " " }.map(String.init) ?? []
        configuration.replace = try number(.replace).map { UInt64($0) }
        configuration.allowUnencrypted = try truth(.allowUnencrypted) ?? false
        configuration.spare = try truth(.spare) ?? false
        try set(.replaceAfterMilliseconds, &configuration.replaceAfterMilliseconds)
        try set(.replaceGapMilliseconds, &configuration.replaceGapMilliseconds)
        try set(.heartbeatMilliseconds, &configuration.heartbeatMilliseconds)
        try set(.electionMilliseconds, &configuration.electionMilliseconds)
        try set(.timeoutMilliseconds, &configuration.timeoutMilliseconds)
        configuration.autoSuspend = try truth(.autoSuspend) ?? false
        try set(.slowLearningMilliseconds, &configuration.slowLearningMilliseconds)
        try set(.slowSampleMilliseconds, &configuration.slowSampleMilliseconds)
        try set(.rowCacheBytes, &configuration.rowCacheBytes)
        try set(.uploadIdleMilliseconds, &configuration.uploadIdleMilliseconds)
        try set(.sweepMilliseconds, &configuration.sweepMilliseconds)
        configuration.auditMilliseconds = try number(.auditMilliseconds)
        configuration.historyMilliseconds = try number(.historyMilliseconds)
        try set(.logBytesMax, &configuration.logBytesMax)
        try set(.logEntriesMax, &configuration.logEntriesMax)
        try set(.absenceMilliseconds, &configuration.absenceMilliseconds)
        try set(.snapshotBytesPerSecond, &configuration.snapshotBytesPerSecond)
        try set(.scrubMilliseconds, &configuration.scrubMilliseconds)
        try set(.scrubBytesPerSecond, &configuration.scrubBytesPerSecond)
        configuration.chunkForm = try chunkForm() ?? .raw
        configuration.cacheBytes = try number(.cacheBytes)
        try set(.bucketDelayMilliseconds, &configuration.bucketDelayMilliseconds)
        configuration.bucketGraceMilliseconds = try number(.bucketGraceMilliseconds)
        configuration.bucketGraceMillisecondsMax = try number(.bucketGraceMillisecondsMax)
        try set(.bucketScrubBytesPerSecond, &configuration.bucketScrubBytesPerSecond)
        try set(.bucketScrubPercent, &configuration.bucketScrubPercent)
        if let text = values[.alertCommand]?.text, !text.isEmpty {
            let command = AlertCommand(text: text)
            configuration.onConditionChange = { try await command.send($0, of: $1) }
        }
        configuration.transferThreads = try number(.transferThreads)
        configuration.featureVersionMax = try number(.featureVersionMax)
        return configuration
    }

    /// The key of the directory, if it is to be encrypted.
    func diskKey() throws(Failure) -> DiskKey? {
        let file = values[.keyFile]?.text
        return try truth(.encrypt) ?? (file != nil) ? DiskKey(file: file) : nil
    }

    /// How models lie on the disk.
    func chunkForm() throws(Failure) -> ChunkForm? {
        guard let value = values[.chunkForm] else { return nil }
        return try ChunkForm(value.text, from: value.origin)
    }

    /// The log level, or nil where nothing says.
    func logLevel() throws(Failure) -> Logger.Level? {
        guard let value = values[.logLevel] else { return nil }
        guard let level = Logger.Level(rawValue: value.text) else {
            throw .usage(
                "\(value.origin) is '\(value.text)'. Use trace, debug, info, notice, warning, error or critical.")
        }
        return level
    }

    /// Changes the property if this setting is given.
    func set(_ name: Name, _ property: inout Int) throws(Failure) {
        property = try number(name) ?? property
    }

    /// The settings that say how long the cluster keeps things.
    private static let keptTimes: [Name] = [
        .historyMilliseconds, .auditMilliseconds, .bucketGraceMilliseconds, .bucketGraceMillisecondsMax,
    ]

    /// Nil if this setting is not given.
    func number(_ name: Name) throws(Failure) -> Int? {
        guard let value = values[name] else { return nil }
        let withUnit: UInt64? =
            if name.rawValue.contains("Milliseconds") {
                Units.milliseconds(in: value.text)
            } else if name.rawValue.hasSuffix("BytesPerSecond") {
                Units.bytesPerSecond(in: value.text)
            } else if name == .bucketScrubPercent, value.text.hasSuffix("%") {
                UInt64(value.text.dropLast().filter { $0 != " " })
            } else {
                name.rawValue.contains("Bytes") ? Units.bytes(in: value.text) : nil
            }
        let least = [.bucketScrubBytesPerSecond, .bucketScrubPercent].contains(name) ? 0 : 1
        guard let number = Int(value.text) ?? withUnit.flatMap({ Int(exactly: $0) }), number >= least else {
            let size = name.rawValue.contains("Bytes") ? " A size may have a unit, as in 500MB or 1.5GB." : ""
            throw .usage("\(value.origin) is '\(value.text)'. It must be a whole number of \(least) or more.\(size)")
        }
        // Somebody who means days or seconds would lose what is older, at once and for good.
        if Self.keptTimes.contains(name), withUnit == nil, number < 86_400_000 {
            throw .usage(
                "\(value.origin) is '\(value.text)'. A time below a day needs its unit here, as in \(number)d or "
                    + "\(number)ms.")
        }
        return number
    }

    private func truth(_ name: Name) throws(Failure) -> Bool? {
        guard let value = values[name] else { return nil }
        switch value.text.lowercased() {
        case "1", "true", "yes", "on": return true
        case "0", "false", "no", "off": return false
        default: throw .usage("\(value.origin) is '\(value.text)'. It must be true or false.")
        }
    }

    private mutating func take(_ entries: [SettingsFile.Entry]) throws(Failure) {
        for entry in entries {
            guard let name = Name(rawValue: entry.name) else {
                let known = Name.allCases.map(\.rawValue).joined(separator: ", ")
                throw .usage("\(entry.place): '\(entry.name)' is no setting. The settings are \(known).")
            }
            guard values.updateValue(Value(text: entry.value, origin: "\(entry.place): \(name)"), forKey: name) == nil
            else { throw .usage("\(entry.place): '\(name)' is set twice. Remove one of the two lines.") }
        }
    }
}

extension ChunkForm {
    /// The form that somebody has typed. `origin` says where.
    init(_ text: String, from origin: String) throws(Failure) {
        guard let form = ChunkForm(text) else { throw .usage("\(origin) is '\(text)'. It must be raw or packed.") }
        self = form
    }
}
