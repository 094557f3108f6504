extension Page {
    /// `/page.css`: light and dark, from 360 pixels up.
    static let style = #"""
:root {
  color-scheme: light dark;
  --ground: #f6f5f2; --card: #fff; --ink: #1d2126; --soft: #5d646d; --line: #e3e1dc; --edge: #8d9198;
  --good: #1a7045; --busy: #1c5f94; --warn: #945600; --bad: #b3261e;
  --c0: #2f6f9f; --c1: #c1752c; --c2: #65883a; --c3: #8a5a9b;
  --c4: #2c8a83; --c5: #b5566f; --c6: #5c66b5; --c7: #94822b;
}
@media (prefers-color-scheme: dark) {
  :root {
    --ground: #14171a; --card: #1d2125; --ink: #e8e6e1; --soft: #a2a9b1; --line: #32383e; --edge: #6b737c;
    --good: #5cc48d; --busy: #74b3e3; --warn: #e8a84c; --bad: #f2837b;
    --c0: #6fb1e0; --c1: #e9a15c; --c2: #a7cc6f; --c3: #c397d4;
    --c4: #6cc6be; --c5: #e58ba2; --c6: #9aa6ee; --c7: #d2c46f;
  }
}

/* Text */
* { box-sizing: border-box }
[hidden] { display: none !important }
body {
  max-width: 1600px; margin: 0 auto; padding: 0 20px 20px; background: var(--ground); color: var(--ink);
  font: 14px/1.45 system-ui, sans-serif; font-variant-numeric: tabular-nums; overflow-wrap: anywhere;
}
h1, h2, p, ul, dl, dd, figure { margin: 0; padding: 0 }
h1 { font-size: 19px }
h2 { font-size: 13px }
ul { list-style: none }
small, dt, th, label, figcaption { color: var(--soft); font-size: 12px; font-weight: 400 }
small, label { display: block }
code, pre {
  padding: 2px 5px; border-radius: 4px; background: var(--ground);
  font: 12px/1.5 ui-monospace, monospace; unicode-bidi: isolate;
}
pre { max-height: 14em; margin: 8px 0 2px; padding: 8px; overflow-y: auto; white-space: pre-wrap }
.unseen { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%) }

/* Controls */
button, input, select {
  padding: 4px 10px; border: 1px solid var(--edge); border-radius: 6px;
  background: var(--card); color: var(--ink); font: inherit; font-size: 13px;
}
input { display: block; width: 100%; margin-top: 3px; padding: 7px; background: var(--ground); font-size: 14px }
button { cursor: pointer; white-space: nowrap }
button:disabled { opacity: .45; cursor: not-allowed }
button:enabled:hover { text-decoration: underline }
.main { border-color: transparent; background: var(--busy); color: var(--card); font-weight: 600 }
.grave { background: var(--bad) }
.plain, .link { padding: 0; border: 0; border-radius: 2px; background: none; text-align: left }
.plain { user-select: text }
.link { color: var(--busy); font-size: 12px; text-decoration: underline }
:focus-visible { outline: 2px solid var(--busy); outline-offset: 2px }
progress {
  width: 48px; height: 8px; border: 0; border-radius: 4px; overflow: hidden; vertical-align: 1px;
  appearance: none; background: var(--line); color: var(--edge);
}
::-webkit-progress-bar { background: none }
::-webkit-progress-value { background: currentColor }
::-moz-progress-bar { background: currentColor }

/* Layout */
header, #about, #access, .heading { display: flex; flex-wrap: wrap; gap: 4px 12px; align-items: baseline }
header { justify-content: space-between; padding: 14px 0 }
main, #traffic { display: grid; gap: 12px }
main { grid-template-columns: 360px minmax(0, 1fr) }
#traffic { grid-template-columns: repeat(auto-fit, minmax(min(100%, 380px), 1fr)) }
.across { grid-column: 1 / -1 }
.card {
  padding: 14px; border: 1px solid var(--line); border-radius: 8px; background: var(--card);
  container-type: inline-size;
}
.card > section + section { margin-top: 18px }
.heading { margin-bottom: 6px; font-size: 12px }
.heading h2 { margin-right: auto }

/* Verdict and connection */
.banner { display: flex; flex-wrap: wrap; gap: 6px 14px; align-items: baseline; border-left: 6px solid }
.banner > div { flex: 1 1 260px; color: var(--ink) }
.level { padding: 2px 12px; border: 1.5px solid; border-radius: 14px }
.sentence { font-size: 18px; text-wrap: balance }
#connection { position: sticky; top: 0; z-index: 1 }
#connection .banner { margin-bottom: 12px; border-color: currentColor }
.old { filter: grayscale(1); opacity: .6 }

/* Tables and lists */
table { width: 100%; border-collapse: collapse; font-size: 13px }
th, td { padding: 5px 0 5px 10px; text-align: right; white-space: nowrap }
td { border-top: 1px solid var(--line) }
th:first-child, td:first-child { padding-left: 0; text-align: left }
.left, .state { padding-left: 16px; text-align: left }
.state { white-space: normal; overflow-wrap: normal }
.silent td { color: var(--soft); font-style: italic }
.key { width: 100%; max-width: 0 }
.key ~ * { padding-left: 18px }
.key button { display: block; max-width: 100% }
.key button, td.key:not(:has(button)) { overflow: hidden; text-overflow: ellipsis }
.swatch {
  display: inline-block; width: 10px; height: 10px; margin-right: 6px;
  border: 1.5px solid; border-radius: 2px; background: currentColor;
}
/* A long name is broken only where it would take the room of the figures. */
[data-do="choose"] { width: max-content; max-width: max(115px, 20cqw); white-space: normal }
[data-do="choose"]::after { content: "\a0▸" / ""; color: var(--soft) }
[data-do="choose"][aria-expanded="true"]::after { content: "\a0▾" / "" }
.details td:first-child { padding: 10px; background: var(--ground); white-space: normal }
.details button { margin-top: 10px }
.tiles { display: grid; grid-template-columns: repeat(auto-fill, minmax(125px, 1fr)); gap: 6px 10px }
.totals { display: flex; flex-wrap: wrap; gap: 6px 4.5cqw; margin-bottom: 10px }
.totals dd { font-size: 16px }
.task { padding: 6px 0; border-top: 1px solid var(--line) }
.task div { display: flex; gap: 14px; align-items: center }
.left progress { margin-right: 4px }
.task progress { flex: 1 0 40px }
.events li { display: flex; gap: 12px; padding: 1px 0; font-size: 13px }
.events .soft { flex: none }

/* Ring and key */
#ring { display: block; max-width: 360px; margin: 0 auto 6px; overflow: visible; fill: currentColor }
text { font-size: 12px; text-anchor: middle; dominant-baseline: central }
.clearing { fill: var(--card); opacity: .9 }
.rate { font-size: 28px; font-weight: 600 }
.pale { opacity: .4 }
.hollow { background: none; fill: transparent; stroke: currentColor; stroke-width: 1.5 }
.bow { fill: none; stroke: currentColor; stroke-dasharray: 9 3; opacity: .75 }
@media (prefers-reduced-motion: no-preference) {
  main:not(.old) .bow { animation: flow .8s steps(8) infinite }
}
@keyframes flow { to { stroke-dashoffset: -12 } }
.lamp circle { fill: var(--card); stroke: var(--ink); stroke-width: 2 }
.lamp text { font-weight: 700 }
.holder circle { fill: var(--ink); stroke: var(--card) }
.holder text { fill: var(--card) }
#find { display: flex; gap: 8px }
#find label { flex: 2 }
#find #whose { flex: 1 }
#found { font-size: 13px }
#found > *, #found li + li { margin-top: 8px }
#found p.soft { font-size: 12px }

/* Charts */
.charts { display: grid; grid-template-columns: repeat(4, minmax(0, 1fr)); gap: 12px 28px }
figure p { display: flex; justify-content: space-between; align-items: baseline; white-space: nowrap }
figure small { font-size: 11px }
figure strong { font-size: 21px }
.chart { display: block; width: 100%; height: 84px; overflow: visible; cursor: crosshair; touch-action: pan-y }
.chart:focus-visible { outline-offset: 0 }
.chart path { fill: none; vector-effect: non-scaling-stroke; pointer-events: none }
.chart .area { fill: var(--c0); opacity: .13 }
.grid { stroke: var(--line) }
.line { stroke: var(--c0); stroke-width: 1.75; stroke-linejoin: round }
.partial { stroke: var(--soft); stroke-dasharray: 2 3 }
.marks { stroke: var(--warn); stroke-width: 2 }
.moment { stroke: var(--ink) }
#moment { margin-top: 8px; font-size: 12px }

/* Dialogues */
dialog {
  width: 580px; padding: 20px; border: 1px solid var(--edge); border-radius: 10px;
  background: var(--card); color: inherit;
}
dialog::backdrop { background: #0008 }
dialog h2 { font-size: 18px }
dialog form > * + :not(:empty) { margin-top: 14px }
dialog label { color: inherit; font-size: 14px }
dialog footer { display: flex; gap: 8px; justify-content: flex-end }
.lines div { display: grid; grid-template-columns: 70px minmax(0, 1fr); align-items: baseline; padding: 2px 0 }
#act .command { display: flex; gap: 8px; margin-top: 3px }
.command code { flex: 1; padding: 8px }

/* Colours are classes, since the policy forbids styles in elements. */
.soft { color: var(--soft) } .grey { color: var(--edge) }
.good { color: var(--good) } .busy { color: var(--busy) }
.warn { color: var(--warn) } .bad { color: var(--bad) }
.c0 { color: var(--c0) } .c1 { color: var(--c1) } .c2 { color: var(--c2) } .c3 { color: var(--c3) }
.c4 { color: var(--c4) } .c5 { color: var(--c5) } .c6 { color: var(--c6) } .c7 { color: var(--c7) }

/* Less room */
@container (max-width: 820px) { .wider { display: none } }
@container (max-width: 620px) {
  .wide { display: none }
  .charts { grid-template-columns: repeat(2, minmax(0, 1fr)); column-gap: 16px }
  figure strong { font-size: 17px }
}
@container (max-width: 440px) { .roomy { display: none } }
@media (max-width: 860px) {
  body { padding: 0 10px 10px }
  main { grid-template-columns: minmax(0, 1fr) }
}
"""#
}
