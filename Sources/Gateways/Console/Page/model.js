// The page of one model. Its address is #models/NAME@VERSION?tab=…, so that each view can be bookmarked.
"use strict";
const fleetMarks = {
  preparing: ["info", "…"], prepared: ["info", "○"], loading: ["warning", "↻"], healthy: ["ok", "✓"],
  failed: ["critical", "✕"], silent: ["critical", "?"]};

function rolloutPicture(rollout) {
  const {alias, version, previous, state, followers} = rollout;
  const tone = {done: "ok", undoing: "warning", undone: "warning"}[state] ?? "info";
  const mark = (state, title = state) => {
    const [tone, sign] = fleetMarks[state] ?? ["info", "·"];
    return el("b." + tone, {title, role: "img", "aria-label": title}, sign);
  };
  const counts = Object.keys(fleetMarks).map(state => [state, followers.filter(each => each.state === state).length]);
  return el("div.card.note." + tone, {}, el("b", {}, state), `${alias}: version ${previous} → ${version}`,
    el("p", {}, rollout.reason),
    followers.length > 0 && [
      el("div.fleet", {}, followers.map(each => mark(each.state, `${each.name}: ${each.state}, serves ${each.version}`))),
      el("small.legend", {}, counts.filter(([, count]) => count).map(([state, count]) =>
        el("span", {}, mark(state), ` ${count} ${state}`)))],
    rollout.gaps.map(gap => el("p", {}, gap)),
    el("p", {}, el("small", {}, `Followers reached: ${rollout.admitted}. Last step: `, time(rollout.changedMilliseconds))));
}

// Names and versions have only letters, digits and ._-/, so these lines need no quotes.
function clientLines({name, version}) {
  const url = new URL(".", location.href).href.replace(/\/$/, ""), reference = `${name}@${version}`;
  const folder = "./" + name.split("/").at(-1);
  return [el("h2", {}, `Use version ${version}`), el("div.card", {}, Object.entries({
    "holdfast": `holdfast model pull ${reference} ${folder}`,
    "Python": `holdfast.connect().pull("${reference}", "${folder}")`,
    "Hugging Face": `HF_ENDPOINT=${url} hf download ${name} --revision ${version}`,
    "transformers": `AutoModel.from_pretrained("${name}", revision="${version}")`,
    "S3": `aws --endpoint-url ${url} s3 cp --recursive s3://models/${reference}/ ${folder}`,
    "OCI": `crane export ${location.host}/${name.toLowerCase()}:${version} model.tar`,
  }).map(([client, line]) => [el("small", {}, client),
    el("div.line", {}, el("code", {}, line), el("button.copy", {"aria-label": `Copy the line for ${client}`}, "Copy"))]),
  el("small", {}, "For your token, first run ",
    el("code", {}, `eval "$(holdfast env hub${location.protocol === "http:" ? " --gateway " + location.host : ""})"`),
    ", and for S3 the same with ", el("code", {}, "s3"),
    ". An OCI client must also log in, as any user with the token as the password."))];
}

function model(address) {
  const [reference, rest] = address.split("?"), asked = new URLSearchParams(rest);
  const [name, version = "latest"] = reference.split("@");
  const query = more => "?" + new URLSearchParams({model: name, version, ...more});
  const place = (more, to = reference) => `#models/${to}?` + new URLSearchParams(more);
  const link = version => el("a", {href: `#models/${name}@${version}`}, version);
  const labels = each => Object.entries(each.labels).map(pair => pair.join("=")).join("\n");
  // A field whose text becomes a part of the address.
  const field = (key, label) => {
    const input = el("input", {type: "search", value: asked.get(key) ?? ""});
    input.addEventListener("change", () => location.hash = place({tab, [key]: input.value.trim()}));
    return el("label.pager", {}, label, input);
  };
  // A list of which the server gives one page.
  const paged = (route, seconds, title, empty, columns) => section(
    route + query(Object.fromEntries(asked)), seconds, ({items, from, count, note}) => {
      const turn = (text, from) => el("a", {href: place({...Object.fromEntries(asked), from})}, text);
      return [table(title, items, empty, columns), el("div.pager", {},
        count > items.length && [`${from + 1} to ${from + items.length} of ${count}`,
          from > 0 && turn("Previous", Math.max(from - 100, 0)), from + items.length < count && turn("Next", from + 100)],
        el("small", {}, note))];
    });

  const versions = () => paged("history", 30, "Versions", "There is no such version.", {
    Version: ({version: each}) =>
      each.isDeleted ? [each.version, " ", word("warning", "deleted")] : link(each.version),
    Published: each => [time(each.version.publishedMilliseconds), each.publisher && ["\nby ", each.publisher]],
    Size: each => short(size(each.version.bytes)), Files: each => each.version.files,
    Message: each => each.version.message, Labels: each => labels(each.version),
    Changes: ({version: each}) => !each.isDeleted && el("a", {href: place({tab: "compare", other: each.version})},
      short(`to ${version}`))});
  const rollouts = () => section("rollouts" + query(), 2, list => list.items.length > 0 && [
    el("h2", {}, "Rollouts"), list.items.map(rolloutPicture)]);
  const tabs = {
    overview: () => [
      rollouts(),
      section("aliases" + query(), 10, list => [stale(list), table("Aliases", list.items, "It has none.", {
        Alias: each => each.alias + (each.isTag ? " (tag)" : ""), Version: each => link(each.version)})]),
      section("version" + query(), 60, each => clientLines(each.version)),
      section("card" + query(), 3600, ({text, isCut}) => [el("h2", {}, "Model card"),
        text === undefined ? el("div.card", {}, "This version has no README.md.") : card(text),
        isCut && note("info", "The card is longer. This is its beginning.")])],
    followers: () => [
      rollouts(),
      section("followers" + query(), 10, ({followers, gaps}) => [
        table("Followers", followers, "No machine follows this model.", {
          Name: each => each.name, Directory: each => each.directory, Alias: each => each.alias,
          Serves: each => each.version, Seen: each => short(span(each.ageMilliseconds / 1000) + " ago"),
          State: each => [short(each.isSilent ? word("warning", "silent") : each.isBehind ? word("warning", "behind")
            : word("ok", each.isAhead ? "ahead" : "current")), "\n", each.error]}),
        gaps.map(gap => note("info", gap.text))])],
    versions: () => [field("find", "Find a version"), versions()],
    moves: () => paged("moves", 10, "Moves of aliases, tags and latest", "Nothing has moved.", {
      Time: each => time(each.timeMilliseconds), Name: each => each.alias, From: each => each.previous,
      To: each => each.version && link(each.version), By: each => each.author,
      Cause: each => each.cause === "hubCommit" ? "Hub commit" : each.cause}),
    files: () => section("files" + query(), 30, list => table(`Files of ${version}`, list.items, "It has none.", {
      Path: each => [each.path, each.isMarked && ["\n", word("warning", "may run code")]],
      Size: each => short(size(each.bytes)), "SHA-256": each => el("code", {}, each.sha256)})),
    tensors: () => [field("find", "Find a tensor"), paged("tensors", 300, `Tensors of ${version}`, "There is no such tensor.", {
      Name: each => each.name, Type: each => short(each.dtype), Shape: each => `[${each.shape.join(", ")}]`,
      Size: each => short(size(each.bytes)), File: each => each.file})],
    compare: () => [field("other", "From version or alias"), asked.get("other") ? [
      paged("comparison", 300, `Changes from ${asked.get("other")} to ${version}`, "Both have the same files.", {
        Change: each => short(`${each.kind} ${!each.before ? "added" : each.after ? "changed" : "removed"}`),
        Name: each => each.name, Before: each => each.before, After: each => each.after}),
      el("p", {}, el("small", {}, "A tensor is listed if its type or shape differs. To compare the values, use ",
        el("code", {}, "holdfast model diff")))] : note("info", `Name the version to compare with ${version}.`)],
    copies: () => section("copies" + query(), 30, ({isAvailable, places}) => [
      !isAvailable && note("critical", "This version cannot be pulled now."),
      table(`Copies of ${version}`, places, "This token may not see the status.", {
        Place: each => `${each.kind === "site" ? "other site" : each.kind} ${each.name}`,
        State: each => word({whole: "ok", evicted: "info"}[each.state] ?? "warning", each.state),
        Verified: each => each.state === "whole" && time(each.verifiedMilliseconds)})]),
  };
  const tab = Object.hasOwn(tabs, asked.get("tab")) ? asked.get("tab") : "overview";
  return [reference,
    section("version" + query(), 10, ({version: each, publisher}) => el("p", {},
      `Version ${each.version} · ${size(each.bytes)} · published `, time(each.publishedMilliseconds),
      publisher && [" by ", publisher], each.aliases.length > 0 && ` · ${each.aliases.join(", ")}`,
      el("p", {}, el("small", {}, each.message)))),
    el("div.tabs", {role: "navigation", "aria-label": "Parts of this model"}, Object.keys(tabs).map(each =>
      el("a", {href: place({tab: each}), ...each === tab && {"aria-current": "page"}},
        each[0].toUpperCase() + each.slice(1)))),
    ...[tabs[tab]()].flat(2)];
}
