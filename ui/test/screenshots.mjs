// Takes screenshots: `node test/screenshots.mjs [page…]` writes each page to bin/ui, in both themes and at both widths.
// With --only=light-1440 it takes one screenshot per page.
import { mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { call, logIn, startCluster, tokens, waitUntil } from "./cluster.mjs";
import { seedCluster } from "./seed.mjs";

export const screenshotDir = fileURLToPath(new URL("../../bin/ui/", import.meta.url));
export const viewports = { 1440: { width: 1440, height: 960 }, 390: { width: 390, height: 844 } };

export const launch = (args = []) =>
  chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu", ...args] });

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

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const args = process.argv.slice(2);
  const only = args.find((a) => a.startsWith("--only="))?.slice(7);
  const names = args.filter((a) => !a.startsWith("--"));
  mkdirSync(screenshotDir, { recursive: true });
  const externalURL = process.env.UI_URL;
  const cluster = externalURL ? { url: externalURL, close() {} } : await startCluster();
  if (externalURL) tokens.set(externalURL, process.env.DROVER_TOKEN);
  const browser = await launch();
  try {
    if (!externalURL) await seedCluster(cluster.url);
    for (const [name, path] of Object.entries(await pagePaths(cluster.url))) {
      if (names.length > 0 && !names.includes(name)) continue;
      for (const theme of ["light", "dark"]) {
        for (const [width, viewport] of Object.entries(viewports)) {
          if (only && only !== `${theme}-${width}`) continue;
          const page = await browser.newPage({ viewport, colorScheme: theme });
          await logIn(page.context(), cluster.url);
          page.on("console", (m) => isBug(m) && console.log(name, m.text()));
          page.on("pageerror", (e) => console.log(name, String(e)));
          await page.goto(`${cluster.url}/ui/${path}`);
          await waitUntil("a heading", () => page.locator("h1").count(), 5000).catch((e) =>
            console.log(name, e.message),
          );
          await page.waitForTimeout(1200);
          await page.screenshot({ path: `${screenshotDir}${name}-${theme}-${width}.png` });
          await page.close();
        }
      }
    }
  } finally {
    await browser.close();
    await cluster.close();
  }
}
