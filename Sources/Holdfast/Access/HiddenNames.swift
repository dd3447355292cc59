internal import ReplicaCore

// A status names models where a site lacks them. Not everybody who may see a status may see every model.
extension Rights {
    /// Whoever decides about a failover must know which versions it would lose.
    var seesNamesInStatus: Bool { allows(.either([.models(.pull, .all), .cluster(.sites)])) }
}

private let hiddenDetails = "An operator's token shows the details."

extension Condition {
    /// The same without the name of any key or model.
    var withoutNames: Condition {
        var plain = self
        switch ConditionFacts.Kind(rawValue: id) {
        case .siteIncomplete: plain.text = "This site may lack parts of some versions. \(hiddenDetails)"
        case .versionLost:
            (plain.text, plain.command) = ("No node has all parts of some versions. \(hiddenDetails)", nil)
        case .standbyStuck: plain.text = "The standby cannot copy the next change. \(hiddenDetails)"
        case .followersFailing: plain.text = "Some followers report an error. \(hiddenDetails)"
        case .followersLagging: plain.text = "Some followers lag behind their alias. \(hiddenDetails)"
        case .followersHeld:
            (plain.text, plain.command) = ("Some followers wait until a Hub upload is deployed. \(hiddenDetails)", nil)
        case .rolloutFailed: (plain.text, plain.command) = ("A rollout has failed. \(hiddenDetails)", nil)
        case .siteDrillFailed: plain.text = "The last drill failed. \(hiddenDetails)"
        default: break
        }
        return plain
    }
}

extension SiteStatus {
    /// The same without the name of any key or model. Nothing looks better than it is.
    var withoutNames: SiteStatus {
        var plain = self
        plain.missingVersions = missingVersions.map { _ in "(hidden)" }
        plain.copying?.model = "(hidden)"
        if !obstacle.isEmpty { plain.obstacle = hiddenDetails }
        if lastDrill?.hasPassed == false { plain.lastDrill?.failure = hiddenDetails }
        return plain
    }
}
