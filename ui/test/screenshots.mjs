// `node test/screenshots.mjs [name…]` writes screenshots of each page to bin/ui, in both themes and at both widths.
//
//   --only=light-1440  one screenshot per page
//   --full             whole pages, instead of their first screen
//   --developer        the pages of applications as developer@shop sees them
//   --manual           replaces the pictures in docs/images
import { existsSync, mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { chromium } from "playwright-core";
import { broken, healthy, startApplications } from "./applications-data.mjs";
import { call, logIn, startCluster, tokens } from "./cluster.mjs";
import { seedCluster } from "./seed.mjs";

export const screenshotDir = fileURLToPath(new URL("../../bin/ui/", import.meta.url));
const manualDir = fileURLToPath(new URL("../../docs/images/", import.meta.url));
export const viewports = { 1440: { width: 1440, height: 960 }, 390: { width: 390, height: 844 } };

// The headless shell needs much less CPU time than the whole browser, but only Debian packages it.
const executablePath = ["/usr/bin/chromium-headless-shell", "/usr/bin/chromium"].find(existsSync);

export const launch = (args = []) => chromium.launch({ executablePath, args: ["--disable-gpu", ...args] });

/**
 * Reports whether a console message shows a bug in the page. An agent responds with 5xx while it cannot reach another
 * agent, and the page retries. A cluster that has had no upgrade responds with 404.
 */
export function isBug(message) {
  const expected = message.location().url.includes("/v1/upgrade?") ? /status of (50\d|404)/ : /status of 50\d/;
  return message.type() === "error" && !expected.test(message.text());
}

/** The selector that appears when a page has loaded, for pages where ".panel" is not enough. */
export const readySelectors = {
  nodes: ".card",
  alloc: ".logs li",
  job: ".logs li",
  events: "tbody tr",
  ingress: "tbody tr",
  images: ".empty",
  services: "tbody tr",
  variables: "tbody tr",
  "job-scaling": ".targets b",
  "job-sleeping": ".targets",
  "alloc-resize": "section[aria-label=Resize]",
  rebalance: ".card",
};

/** The element that a screenshot must show, for those that may be further down the page. */
export const subjects = {
  "site-usage": "section[aria-label=Usage]",
  "job-advice": ".advice",
  "overview-sleeping": "section[aria-label=Applications]",
};

/** Returns the paths of the pages to capture, by screenshot name. */
export async function pagePaths(url) {
  const allocs = await call(url, "GET", "/v1/job/payments-worker/allocations");
  const web = await call(url, "GET", "/v1/job/web/allocations");
  return {
    overview: "",
    jobs: "jobs",
    job: "jobs/web@default",
    "job-crashing": "jobs/payments-worker@default",
    "job-unplaced": "jobs/checkout@default",
    alloc: `allocations/${allocs[0].ID}`,
    "alloc-healthy": `allocations/${web[0].ID}`,
    terminal: `allocations/${web[0].ID}/exec`,
    files: `allocations/${web[0].ID}/fs/alloc`,
    file: `allocations/${web[0].ID}/fs/alloc/logs/server.stdout`,
    nodes: "clients",
    "nodes-capacity": "clients?need=512&job=web",
    "nodes-table": "clients?view=table",
    servers: "servers",
    services: "services",
    service: "services/invoices@default",
    ingress: "ingress",
    images: "images",
    events: "events",
    settings: "settings",
    node: `clients/${web[0].NodeID}`,
    variables: "variables",
    "job-new": "jobs/run",
    "job-edit": "jobs/run?job=web@default",
  };
}

const app = (name, tab = "") => `applications/${name}@shop${tab}`;

/** The seeds of one cluster in order, each with its pages: a path, and the button that opens a dialog. */
const stages = [
  [[], { empty: [""] }],
  [
    healthy,
    {
      applications: [""],
      application: [app("shop")],
      "application-git": [app("docs")],
      "application-newer": [app("blog")],
      "application-update": [app("blog"), "Update image…"],
      "application-stop": [app("shop"), "Stop for maintenance…"],
      "application-settings": [app("shop", "/settings")],
      "application-host": [app("shop", "/settings"), "Add host name…"],
      "application-secret": [app("shop", "/settings"), /^Change.*SESSION_KEY/],
      "application-data": [app("shop", "/data")],
      "application-shell": [app("shop", "/shell")],
      "application-job": ["jobs/shop@shop"],
      "application-variables": ["variables"],
      releases: [app("shop", "/releases")],
      "releases-git": [app("docs", "/releases")],
      rollback: [app("shop", "/releases"), "Roll back…"],
      "rollback-data": [app("shop", "/releases"), "Roll back with data…"],
      deploy: ["deploy"],
    },
  ],
  [
    broken,
    {
      "applications-problems": [""],
      "application-down": [app("payments")],
      "releases-rejected": [app("wiki", "/releases")],
    },
  ],
];

const picture = (file, height) => ({ path: manualDir + file, clip: { x: 0, y: 0, width: 1440, height } });

/** The pictures of the manual, by screenshot name. */
const manual = {
  applications: picture("ui-overview.png", 715),
  application: picture("ui-application.png", 960),
  "rollback-data": picture("ui-rollback.png", 720),
};

/** Opens a page, and takes a screenshot of it in each selected theme and width. */
async function capture(page, url, name, [path, button], options) {
  await page.setViewportSize(viewports[1440]);
  await page.goto(`${url}/ui/${path}`);
  await page.locator("h1").first().waitFor();
  if (button) await page.getByRole("button", { name: button }).first().click();
  await page.waitForTimeout(1200);
  await page.getByText(/^(Loading|Planning|Checking.*)…$/).first().waitFor({ state: "hidden" });

  const whole = options.full && !button;
  for (const [width, viewport] of Object.entries(viewports)) {
    for (const theme of ["light", "dark"]) {
      if (options.only && options.only !== `${theme}-${width}`) continue;
      await page.emulateMedia({ colorScheme: theme });
      await page.setViewportSize(viewport);
      if (whole) {
        const overflow = await page.locator("main").evaluate((e) => e.scrollHeight - e.clientHeight);
        await page.setViewportSize({ ...viewport, height: viewport.height + overflow }); // on phones, main scrolls
      }

      const file = `${screenshotDir}${name}${options.developer ? "-developer" : ""}-${theme}-${width}.png`;
      await page.screenshot(options.manual ? manual[name] : { path: file, fullPage: whole });
    }
  }
}

/** Captures the selected pages, logged in with a token. */
async function captureAll(browser, url, token, pages, options) {
  const page = await browser.newPage({ reducedMotion: "reduce" });
  await logIn(page.context(), url, token);
  page.on("console", (m) => isBug(m) && console.log(page.url(), m.text()));
  page.on("pageerror", (e) => console.log(page.url(), String(e)));

  for (const [name, scene] of Object.entries(pages)) {
    if (options.names.length === 0 || options.names.includes(name)) await capture(page, url, name, scene, options);
  }
  await page.close();
}

/** Captures the pages of jobs and nodes, in a new cluster or the seeded one at UI_URL. */
async function captureJobs(browser, options) {
  const externalURL = process.env.UI_URL;
  const cluster = externalURL ? { url: externalURL, close() {} } : await startCluster();
  if (externalURL) tokens.set(externalURL, process.env.DROVER_TOKEN);
  try {
    if (!externalURL) await seedCluster(cluster.url);
    const pages = Object.entries(await pagePaths(cluster.url)).map(([name, path]) => [name, [path]]);
    await captureAll(browser, cluster.url, undefined, Object.fromEntries(pages), options);
  } finally {
    await cluster.close();
  }
}

/** Schedules backups to a directory and takes the first, without which the first page has a warning. */
async function backUp({ dir, drover }) {
  mkdirSync(`${dir}/backups`);
  await drover(`backup configure ${dir}/backups`);
  await drover("backup create");
}

async function captureApplications(browser, options) {
  const cluster = await startApplications([]);
  try {
    for (const [applications, pages] of stages) {
      await cluster.seed(applications);
      if (applications === healthy) await backUp(cluster.workspace);
      await captureAll(browser, cluster.url, options.developer ? cluster.developer : undefined, pages, options);
    }
  } finally {
    await cluster.close();
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const flag = { type: "boolean" };
  const flags = { only: { type: "string" }, full: flag, developer: flag, manual: flag };
  const { values, positionals } = parseArgs({ options: flags, allowPositionals: true });
  const options = { ...values, names: positionals };
  if (values.manual) Object.assign(options, { names: Object.keys(manual), only: "light-1440" });

  const all = options.names.length === 0;
  const isApplicationPage = (name) => stages.some(([, pages]) => name in pages);
  mkdirSync(screenshotDir, { recursive: true });
  const browser = await launch();
  try {
    if (all || options.names.some(isApplicationPage)) await captureApplications(browser, options);
    if (all ? !options.developer : !options.names.every(isApplicationPage)) await captureJobs(browser, options);
  } finally {
    await browser.close();
  }
}
