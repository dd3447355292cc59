// The script that turns answers into elements. The sentences of the status come from `Overview`.
"use strict";
const round = number => String(Number(number.toPrecision(3)));
const iso = milliseconds => new Date(milliseconds).toJSON() ?? "";
const clock = milliseconds => iso(milliseconds).slice(11, 19);
const time = at => at ? el("time", {}, `${iso(at).slice(0, 10)} ${clock(at)} UTC`) : "never";
const short = text => el("span.short", {}, text);
const word = (tone, text) => el("b." + tone, {}, text);
const note = (tone, text, ...more) => el("div.card.note." + tone, {}, el("b", {}, tone), " ", text, more);
const stale = list => list.isStale &&
  note("info", "This list may be old: the node is at a standby site, or reaches no quorum.");

function size(bytes) {
  const power = Math.min(5, Math.floor(Math.log10(Math.max(bytes, 1)) / 3));
  return `${round(bytes / 1000 ** power)}\xa0${["B", "kB", "MB", "GB", "TB", "PB"][power]}`;
}

function span(seconds) {
  const [unit, name] = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]].find(([unit]) => seconds >= unit)
    ?? [0.001, "ms"];
  return `${round(seconds / unit)}\xa0${name}`;
}

function status(all) {
  return [
    el("p", {}, el("small", {}, all.cluster, " · ", time(all.timeMilliseconds))),
    el("div.verdict", {role: "status"}, note(all.level, all.summary)),
    el("div", {}, all.conditions.map(each => note(each.severity, each.text,
      each.automatic && el("p", {}, each.automatic),
      each.command && el("p", {}, "Type: ", el("code", {}, each.command)),
      el("p", {}, el("small", {}, each.id, each.since > 0 && [" since ", time(each.since)]))))),
    el("dl.grid", {}, all.lines.map(line => el("div.card", {}, el("dt", {}, line.title),
      el("dd", {}, el(line.hasFault ? "b.warning" : "b", {}, line.value), el("p", {}, el("small", {}, line.detail)))))),
    all.status && [el("h2", {}, "Nodes and sites"), picture(all)]];
}

function picture({status, site, vitals, automation}) {
  const circle = (classes, mark, state, address) =>
    el("div.node." + classes, {}, el("b", {}, mark), el("span", {}, state), el("small", {}, address));
  const nodes = status.nodes.map(node => {
    const own = vitals.find(each => each.node === node.id);
    const [, tone, state] = [
      [node.role === "unreachable", "critical", "no answer"], [node.quarantined, "critical", "quarantined"],
      [node.full, "critical", "disk full"], [own?.isSlow, "warning", "slow"],
      [!node.complete, "warning", "catching up"], [own?.isSuspected, "info", "suspected"], [true, "ok"],
    ].find(([holds]) => holds);
    const role = automation?.spares.includes(node.id) ? "spare" : node.role !== "unreachable" && node.role;
    return circle(`${tone}.${node.role}`, node.id, [role, state].filter(Boolean).join(", "), node.endpoint);
  });
  const box = (title, nodes) => el("div.card", {}, title, el("div.nodes", {}, nodes));
  if (!site || site.role === "alone") return el("div.sites", {}, box("This site", nodes));
  const tone = {connected: "ok", paused: "warning", seeding: "warning", none: "info"}[site.link] ?? "critical";
  return el("div.sites", {}, box(`This site: ${site.role}`, nodes),
    el("div.link." + tone, {}, el("b", {}, site.link.replace(/[A-Z]/g, big => " " + big.toLowerCase())),
      site.recoveryPointSeconds >= 0 && el("p", {}, span(site.recoveryPointSeconds), " behind")),
    box(`Other site: ${site.peerRole ?? "not heard yet"}`, site.peer.map(address =>
      circle(site.link === "unreachable" ? "critical.unreachable" : "info", "·", "", address))));
}

function plots(samples) {
  const heading = el("h2", {}, "The last hour");
  if (!samples.length) return [heading, el("div.card", {}, "The nodes have not measured anything yet.")];
  samples.sort((one, other) => one.timeMilliseconds - other.timeMilliseconds);
  const end = samples.at(-1).timeMilliseconds, start = Math.min(samples[0].timeMilliseconds, end - 60000);
  const nodes = [...new Set(samples.map(each => each.node))].sort((one, other) => one - other);
  const plot = ([title, field, format]) => {
    const known = samples.filter(each => each[field] >= 0);
    const top = known.reduce((most, each) => Math.max(most, each[field]), 0);
    const lines = nodes.map((node, place) =>
      ({node, pen: "path.pen" + place % 7, own: known.filter(each => each.node === node)}))
      .filter(line => line.own.length);
    // A line has a gap where its node measured nothing for a minute.
    const path = own => own.map(({timeMilliseconds: at, [field]: value}, place) => {
      const point = `${round(100 * (at - start) / (end - start))} ${round(100 - 100 * value / (top || 1))}`;
      return at - own[place - 1]?.timeMilliseconds < 60000 ? "L" + point : `M${point}h-.5h.5`;
    }).join("");
    return known.length > 0 && el("figure.card", {},
      el("figcaption.ends", {}, title, el("small", {}, "up to ", format(top))),
      el("svg.plot", {viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": title},
        lines.map(line => el(line.pen, {d: path(line.own)}))),
      el("small.ends", {}, el("span", {}, clock(start)), el("span", {}, clock(end), " UTC")),
      lines.map(line => el("small.key", {}, el("svg", {"aria-hidden": true}, el(line.pen, {d: "M0 4h22"})),
        `Node ${line.node}: ${format(line.own.at(-1)[field])}`)));
  };
  return [heading, el("div.grid", {}, [
    ["Requests a second", "requestsPerSecond", round],
    ["Processor", "processorShare", share => round(share * 100) + "\xa0%"], ["Memory", "memoryBytes", size],
    ["Free disk", "diskFreeBytes", size], ["Disk latency", "diskSeconds", span],
    ["Network latency", "networkSeconds", span]].map(plot))];
}

function models() {
  const search = el("input", {type: "search", "aria-label": "Find a model", placeholder: "Find a model"});
  return ["Models", search, section("models", 30, list => [stale(list), table("Models that you may pull",
    list.items.filter(each => each.name.toLowerCase().includes(search.value.trim().toLowerCase())),
    "There is no such model.", {
      Name: each => el("a", {href: "#models/" + each.name}, each.name), Versions: each => each.versions,
      Latest: each => each.latest?.version, Size: each => each.latest && size(each.latest.bytes),
      Aliases: each => each.aliases.join("\n"),
      Published: each => each.latest && time(each.latest.publishedMilliseconds)})]),
  section("mirrored", 30, list => list.items.length > 0 && table("Mirrored models",
    list.items.filter(each => each.name.toLowerCase().includes(search.value.trim().toLowerCase())),
    "There is no such model.", {
      Name: each => each.name, Size: each => size(each.bytes), Files: each => each.files,
      "Last used": each => each.lastUsedMilliseconds && time(each.lastUsedMilliseconds),
      State: each => [each.isPublic && "public", each.isPinned && "pinned", each.isBlocked && "blocked",
        ...each.pinnedCommits.map(commit => "pinned " + commit.slice(0, 7)),
        ...each.blockedCommits.map(commit => "blocked " + commit.slice(0, 7))].filter(Boolean).join("\n")}))];
}

function backups() {
  const lists = el("div", {}), listed = new Set();
  const list = name => section("backups?" + new URLSearchParams({name}), 300, catalog => [
    table(`Backups in ${name}`, [...catalog.backups].reverse(), "There is no backup yet.", {
      Time: each => time(each.timeMilliseconds), ID: each => each.id, Kind: each => each.kind,
      Versions: each => each.versions, Size: each => size(each.bytes),
      Proven: each => [each.damage ? word("critical", "damaged: " + each.damage)
        : each.lackingVersions ? word("warning", "incomplete: it lacks " + each.lackingVersions.join(", "))
        : each.proven ?? "not yet",
        each.exclude.length ? "\nwithout the models " + each.exclude.join(", ") : "",
        each.isGivenUp ? "\nhas writes that a forced promotion gave up" : ""]}),
    catalog.unreadable.map(id => note("critical", `The backup ${id} cannot be read.`))]);
  return ["Backups", section("repositories", 10, all => {
    for (const {name} of all.filter(each => !listed.has(each.name))) listed.add(name), lists.append(list(name));
    return table("Repositories", all, ["There is none. Type: ", el("code", {}, "holdfast backup init URL")], {
      Name: each => each.name, Place: each => each.url,
      Schedule: ({isOwn, schedule}) => !isOwn || schedule.isPaused ? word("warning", "paused")
        : schedule.everySeconds ? "every " + span(schedule.everySeconds) : "by hand",
      Newest: each => time(each.standing.newestMilliseconds),
      "Restores to": each => each.standing.restorableMilliseconds && time(each.standing.restorableMilliseconds),
      Failures: each => Object.entries(each.standing.failures).map(pair => pair.join(": ")).join("\n")});
  }), lists];
}

const events = all => table("Newest first", [...all].reverse(), "Nothing has happened yet.", {
  Time: each => time(each.timeMilliseconds), Node: each => each.node,
  Kind: each => [short(each.kind), each.isAutomatic && ["\n", word("info", short("automatic"))]],
  Event: each => [each.text, each.reasons.map(reason => el("p", {}, el("small", {}, reason)))]});

// Each view gets what follows its name in the address, and returns its title and its parts.
const views = {
  status: () => ["Status", section("overview", 5, status), section("hour", 15, plots)],
  models: reference => reference ? model(reference) : models(),
  backups,
  events: () => ["Events", section("events", 10, events)],
};
