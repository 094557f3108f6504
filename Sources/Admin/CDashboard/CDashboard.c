#include "CDashboard.h"

// The compiler reports each embedded file as a dependency, so editing one rebuilds the program.
#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "Files/index.html"
};
static const unsigned char icon_svg[] = {
#embed "Files/icon.svg"
};
static const unsigned char page_css[] = {
#embed "Files/page.css"
};
static const unsigned char access_js[] = {
#embed "Files/access.js"
};
static const unsigned char acts_js[] = {
#embed "Files/acts.js"
};
static const unsigned char api_js[] = {
#embed "Files/api.js"
};
static const unsigned char application_js[] = {
#embed "Files/application.js"
};
static const unsigned char applications_js[] = {
#embed "Files/applications.js"
};
static const unsigned char cache_aside_js[] = {
#embed "Files/cache-aside.js"
};
static const unsigned char chart_js[] = {
#embed "Files/chart.js"
};
static const unsigned char dom_js[] = {
#embed "Files/dom.js"
};
static const unsigned char events_js[] = {
#embed "Files/events.js"
};
static const unsigned char history_js[] = {
#embed "Files/history.js"
};
static const unsigned char key_js[] = {
#embed "Files/key.js"
};
static const unsigned char live_js[] = {
#embed "Files/live.js"
};
static const unsigned char members_js[] = {
#embed "Files/members.js"
};
static const unsigned char memory_js[] = {
#embed "Files/memory.js"
};
static const unsigned char misses_js[] = {
#embed "Files/misses.js"
};
static const unsigned char nodes_js[] = {
#embed "Files/nodes.js"
};
static const unsigned char page_js[] = {
#embed "Files/page.js"
};
static const unsigned char parts_js[] = {
#embed "Files/parts.js"
};
static const unsigned char ring_js[] = {
#embed "Files/ring.js"
};
static const unsigned char state_js[] = {
#embed "Files/state.js"
};
static const unsigned char tasks_js[] = {
#embed "Files/tasks.js"
};
static const unsigned char timeline_js[] = {
#embed "Files/timeline.js"
};
static const unsigned char traffic_js[] = {
#embed "Files/traffic.js"
};
static const unsigned char verdict_js[] = {
#embed "Files/verdict.js"
};
static const unsigned char words_js[] = {
#embed "Files/words.js"
};

#define JAVASCRIPT "text/javascript; charset=utf-8"
#define CONTENT(array) array, sizeof array

static const cdashboard_file files[] = {
    {"/", "text/html; charset=utf-8", CONTENT(index_html)},
    {"/icon.svg", "image/svg+xml", CONTENT(icon_svg)},
    {"/page.css", "text/css; charset=utf-8", CONTENT(page_css)},
    {"/access.js", JAVASCRIPT, CONTENT(access_js)},
    {"/acts.js", JAVASCRIPT, CONTENT(acts_js)},
    {"/api.js", JAVASCRIPT, CONTENT(api_js)},
    {"/application.js", JAVASCRIPT, CONTENT(application_js)},
    {"/applications.js", JAVASCRIPT, CONTENT(applications_js)},
    {"/cache-aside.js", JAVASCRIPT, CONTENT(cache_aside_js)},
    {"/chart.js", JAVASCRIPT, CONTENT(chart_js)},
    {"/dom.js", JAVASCRIPT, CONTENT(dom_js)},
    {"/events.js", JAVASCRIPT, CONTENT(events_js)},
    {"/history.js", JAVASCRIPT, CONTENT(history_js)},
    {"/key.js", JAVASCRIPT, CONTENT(key_js)},
    {"/live.js", JAVASCRIPT, CONTENT(live_js)},
    {"/members.js", JAVASCRIPT, CONTENT(members_js)},
    {"/memory.js", JAVASCRIPT, CONTENT(memory_js)},
    {"/misses.js", JAVASCRIPT, CONTENT(misses_js)},
    {"/nodes.js", JAVASCRIPT, CONTENT(nodes_js)},
    {"/page.js", JAVASCRIPT, CONTENT(page_js)},
    {"/parts.js", JAVASCRIPT, CONTENT(parts_js)},
    {"/ring.js", JAVASCRIPT, CONTENT(ring_js)},
    {"/state.js", JAVASCRIPT, CONTENT(state_js)},
    {"/tasks.js", JAVASCRIPT, CONTENT(tasks_js)},
    {"/timeline.js", JAVASCRIPT, CONTENT(timeline_js)},
    {"/traffic.js", JAVASCRIPT, CONTENT(traffic_js)},
    {"/verdict.js", JAVASCRIPT, CONTENT(verdict_js)},
    {"/words.js", JAVASCRIPT, CONTENT(words_js)},
};

const cdashboard_file *const cdashboard_files = files;
const size_t cdashboard_file_count = sizeof files / sizeof files[0];
