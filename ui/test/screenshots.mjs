// Takes pictures: node test/look.mjs [page…] writes them to bin/ui, of each page in both themes at both widths.
// With --only=light-1440 it takes one picture a page.
import { mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { call, logIn, startHerd, tokens, until } from "./cluster.mjs";
import { setScene } from "./seed.mjs";

export const pictures = fileURLToPath(new URL("../../bin/ui/", import.meta.url));
export const sizes = { 1440: { width: 1440, height: 960 }, 390: { width: 390, height: 844 } };

export const launch = () => chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--disable-gpu"] });

/** What is on a page once it is complete, where that is more than a panel. */
export const readyWhen = {
  nodes: ".card", alloc: ".logs li", job: ".logs li", events: "tbody tr", services: "tbody tr", variables: "tbody tr",
};

/** The pages of a scene, by the name of their picture. */
export async function pagesOf(url) {
  const allocs = await call(url, "GET", "/v1/job/payments-worker/allocations");
  const web = await call(url, "GET", "/v1/job/web/allocations");
  return {
    overview: "", jobs: "jobs", job: "jobs/web@default", "job-crashing": "jobs/payments-worker@default",
    "job-unplaced": "jobs/checkout@default", alloc: `allocations/${allocs[0].ID}`, "alloc-well": `allocations/${web[0].ID}`,
    terminal: `allocations/${web[0].ID}/exec`, files: `allocations/${web[0].ID}/fs/alloc`,
    file: `allocations/${web[0].ID}/fs/alloc/logs/server.stdout`, nodes: "clients",
    "nodes-room": "clients?need=512&job=web", "nodes-table": "clients?view=table", servers: "servers",
    services: "services", service: "services/invoices@default", events: "events", settings: "settings",
    node: `clients/${web[0].NodeID}`, variables: "variables",
    "job-new": "jobs/run", "job-edit": "jobs/run?job=web@default",
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const args = process.argv.slice(2);
  const only = args.find((a) => a.startsWith("--only="))?.slice(7);
  const wanted = args.filter((a) => !a.startsWith("--"));
  mkdirSync(pictures, { recursive: true });
  const given = process.env.UI_URL;
  const herd = given ? { url: given, close() {} } : await startHerd();
  if (given) tokens.set(given, process.env.DROVER_TOKEN);
  const browser = await launch();
  try {
    if (!given) await setScene(herd.url);
    for (const [name, path] of Object.entries(await pagesOf(herd.url))) {
      if (wanted.length > 0 && !wanted.includes(name)) continue;
      for (const theme of ["light", "dark"]) {
        for (const [width, viewport] of Object.entries(sizes)) {
          if (only && only !== `${theme}-${width}`) continue;
          const page = await browser.newPage({ viewport, colorScheme: theme });
          await logIn(page.context(), herd.url);
          page.on("console", (m) => m.type() === "error" && console.log(name, m.text()));
          page.on("pageerror", (e) => console.log(name, String(e)));
          await page.goto(`${herd.url}/ui/${path}`);
          await until("a heading", () => page.locator("h1").count(), 5000).catch((e) => console.log(name, e.message));
          await page.waitForTimeout(1200);
          await page.screenshot({ path: `${pictures}${name}-${theme}-${width}.png` });
          await page.close();
        }
      }
    }
  } finally {
    await browser.close();
    await herd.close();
  }
}
