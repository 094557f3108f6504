extension Page {
    /// `/`: the places that the script fills.
    static let document = #"""
<!doctype html>
<html lang="en">
<head>
  <meta charset="utf-8">
  <title>Henge</title>
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <link rel="icon" href="icon.svg">
  <link rel="stylesheet" href="page.css">
  <script type="module" src="page.js"></script>
</head>
<body>
<header><div id="about"><h1>Henge</h1></div><div id="access"></div></header>
<noscript>This page needs JavaScript. <code>henge top</code> shows the same in a terminal.</noscript>
<div id="connection"></div>
<p id="spoken" class="unseen" role="status"></p>
<main id="figures" hidden>
  <div id="verdict" class="across"></div>
  <div class="card">
    <h2>Ring</h2>
    <svg id="ring" viewBox="-180 -180 360 360" role="img"></svg>
    <form id="find" autocomplete="off" spellcheck="false" autocapitalize="off">
      <label>Look up a key <input id="key" maxlength="250" placeholder="user:42"></label>
      <label id="whose" hidden>Tenant <input id="tenant" placeholder="none"></label>
      <button hidden>Find</button>
    </form>
    <div id="found" tabindex="-1"></div>
  </div>
  <div class="card">
    <section id="nodes" tabindex="-1"></section>
    <section id="tasks" tabindex="-1"></section>
    <section id="events" tabindex="-1"></section>
  </div>
  <section id="history" class="card across" tabindex="-1"></section>
  <div id="traffic" class="across" tabindex="-1"></div>
</main>
<dialog id="sign-in" aria-labelledby="sign-in-title">
  <form>
    <h2 id="sign-in-title">Sign in</h2>
    <p class="soft">Create a token with <code>henge token add</code>. This tab stores it until closed.</p>
    <label>Token <input id="token" type="password" autocomplete="off" required pattern=" *[!-~]+ *"></label>
    <p id="sign-in-problem" class="bad" role="alert"></p>
    <footer>
      <button type="button" data-do="close">Cancel</button><button class="main">Sign in</button>
    </footer>
  </form>
</dialog>
<dialog id="act" aria-labelledby="act-title">
  <form id="act-form" autocomplete="off" spellcheck="false" autocapitalize="off" tabindex="-1"></form>
</dialog>
</body>
</html>
"""#

    /// `/icon.svg`.
    static let icon = #"""
<svg xmlns="http://www.w3.org/2000/svg" viewBox="-16 -16 32 32">
  <circle r="12" fill="none" stroke="#3f86bd" stroke-width="7" pathLength="40" stroke-dasharray="4 1"/>
</svg>
"""#
}
