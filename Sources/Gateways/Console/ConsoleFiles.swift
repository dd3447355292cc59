/// The files of the console. They are literals, because the byte arrays of SwiftPM's resources are slow to compile.
enum ConsoleFiles {
    /// The field for the token has no name, so that no browser puts it into a URL.
    static let page = #"""
        <!doctype html>
        <html lang="en">
        <meta charset="utf-8">
        <meta name="viewport" content="width=device-width, initial-scale=1">
        <title>Holdfast</title>
        <link rel="icon" href="-/console/icon.svg">
        <link rel="stylesheet" href="-/console/style.css">
        <script defer src="-/console/views.js"></script>
        <script defer src="-/console/frame.js"></script>
        <header>
          <strong>Holdfast</strong>
          <nav hidden>
            <a href="#status">Status</a><a href="#models">Models</a>
            <a href="#backups">Backups</a><a href="#events">Events</a>
          </nav>
          <div id="session" hidden>
            <label><input id="live" type="checkbox" checked> Keep up to date</label>
            <span id="who"></span><button id="leave">Sign out</button>
          </div>
        </header>
        <noscript>The console needs JavaScript. In a terminal, type: holdfast status
        </noscript>
        <form hidden>
          <h1>Sign in</h1>
          <p>The console only reads, and shows what your token may see. This tab keeps the token until you close it.</p>
          <label for="token">Token</label>
          <input id="token" type="password" autocomplete="off" required>
          <button>Sign in</button>
          <p id="refusal" role="alert"></p>
          <p>An administrator makes one with <code>holdfast access token create console --role reader</code></p>
        </form>
        <main></main>
        </html>
        """#

    static let icon = #"""
        <svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><rect width="16" height="16" rx="3" fill="#0b5cad"/>
        <path d="M5 3v10M11 3v10M5 8h6" stroke="#fff" stroke-width="2"/></svg>
        """#

    /// A colour only repeats what a word or a pattern says.
    static let style = #"""
        :root { color-scheme: light dark; --page: #f4f5f7; --card: #fff; --text: #1b2026; --faint: #57606a;
          --rule: #d5d9de; --link: #0b5cad; --ok: #17702f; --warning: #8a5800; --critical: #b8202a; --other: #7a3fb5; }
        @media (prefers-color-scheme: dark) {
          :root { --page: #12151a; --card: #1c2128; --text: #e4e8ed; --faint: #9ea8b3; --rule: #39414b;
            --link: #74b4f7; --ok: #5ccb78; --warning: #e5b148; --critical: #ff8582; --other: #c9a2f5; }
        }
        * { box-sizing: border-box; }
        [hidden] { display: none !important; }
        body { margin: 0; font: 15px/1.45 system-ui, sans-serif; background: var(--page); color: var(--text);
          overflow-wrap: anywhere; }
        header, nav, #session { display: flex; flex-wrap: wrap; align-items: center; gap: 0 1rem; }
        header { padding: .3rem 1rem; background: var(--card); border-bottom: 1px solid var(--rule); }
        #session { margin-left: auto; color: var(--faint); font-size: .85rem; }
        nav a { padding: .65rem .1rem; text-decoration: none; border-bottom: 2px solid transparent; }
        nav a[aria-current] { color: inherit; border-color: var(--link); }
        a { color: var(--link); }
        :focus-visible { outline: 2px solid var(--link); outline-offset: 2px; }
        h1 { font-size: 1.3rem; margin: .4rem 0; outline: none !important; }
        h2 { font-size: 1rem; margin: 1.2rem 0 .4rem; }
        p, figure, dl, dd { margin: 0; }
        main, form { max-width: 72rem; margin: 0 auto; padding: .6rem 1rem 2rem; }
        form { max-width: 30rem; display: grid; gap: .7rem; }
        input, button { font: inherit; padding: .4rem .7rem; max-width: 100%; }
        input { font-size: 1rem; }
        code { font: .85rem ui-monospace, monospace; background: var(--page); padding: .1rem .3rem; user-select: all; }
        small, th, dt, .info { color: var(--faint); --tone: var(--faint); }
        .ok { --tone: var(--ok); } .warning { --tone: var(--warning); } .critical { --tone: var(--critical); }
        #refusal { color: var(--critical); }
        b { color: var(--tone, inherit); }
        .card { background: var(--card); border: 1px solid var(--rule); border-radius: 6px; padding: .6rem .8rem; }
        .note { border-left: 5px solid var(--tone); margin: .5rem 0; }
        .note b { text-transform: uppercase; margin-right: .6rem; }
        .verdict { font-size: 1.15rem; }
        .grid { display: grid; gap: .5rem; grid-template-columns: repeat(auto-fill, minmax(min(19rem, 100%), 1fr)); }
        .sites, .nodes { display: flex; gap: .5rem; }
        .sites > .card { flex: 1 1 auto; }
        .nodes { flex-wrap: wrap; justify-content: space-evenly; margin-top: .4rem; }
        .node { text-align: center; flex: 1 1 5rem; }
        .node > * { display: block; }
        .node > b { width: 2.8rem; margin: 0 auto; line-height: 2.4rem; border: .2rem solid; border-radius: 50%; }
        .node.leader > b { background: var(--tone); border-color: var(--tone); color: var(--card); }
        .node.unreachable > b, .link.critical { border-style: dashed; }
        .link { align-self: center; flex: 0 0 9rem; text-align: center; border: solid var(--tone);
          border-width: 0 0 3px; }
        svg { display: block; width: 100%; fill: none; stroke-width: 1.6; }
        .plot { height: 4rem; margin-top: .4rem; overflow: visible; border-bottom: 1px solid var(--rule); }
        path { vector-effect: non-scaling-stroke; }
        .ends { display: flex; justify-content: space-between; gap: .5rem; }
        .key { display: inline-block; margin-right: .8rem; }
        .key svg { display: inline; width: 22px; height: 8px; margin-right: .25rem; }
        .pen0 { stroke: var(--link); } .pen1 { stroke: var(--ok); stroke-dasharray: 6 2; }
        .pen2 { stroke: var(--other); stroke-dasharray: 2 2; } .pen3 { stroke: var(--warning); stroke-dasharray: 9 4; }
        .pen4 { stroke: var(--critical); stroke-dasharray: 7 2 2 2; } .pen5 { stroke: var(--text); }
        .pen6 { stroke: var(--faint); stroke-dasharray: 3 5; }
        table { width: 100%; border-collapse: collapse; }
        th, td { text-align: left; vertical-align: top; padding: .35rem .8rem .35rem 0; white-space: pre-line; }
        th { font-size: .85rem; white-space: nowrap; }
        td { border-top: 1px solid var(--rule); }
        time, .short { white-space: nowrap; }
        @media (max-width: 45rem) {
          .sites { flex-direction: column; }
          .link { flex: none; border-width: 0 0 0 3px; padding: .6rem; }
          #session { margin-left: 0; }
          thead { display: none; }
          tr { display: block; padding: .4rem 0; }
          tr + tr { border-top: 1px solid var(--rule); }
          td { display: block; border: 0; padding: 0 0 0 6.5rem; }
          td::before { content: attr(data-title); float: left; margin-left: -6.5rem; color: var(--faint); }
          td:empty { display: none; }
          td time { white-space: normal; }
        }
        """#
}
