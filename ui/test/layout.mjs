// Long names and messages are shown in full at both widths.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, newPage } from "./fixtures.mjs";
import { call, runJob, waitUntil } from "./cluster.mjs";
import { purge } from "./jobfiles.mjs";
import { viewports } from "./screenshots.mjs";

/** Runs in the page, and returns the texts that are cut off or extend beyond the screen. */
function clippedTexts() {
  return [...document.querySelectorAll("main, main *")]
    .filter((e) => e instanceof HTMLElement && e.checkVisibility() && !e.closest(".sr, pre, .lines, select"))
    .filter((e) => e.scrollWidth > e.clientWidth + 1 && getComputedStyle(e).overflowX !== "visible")
    .map((e) => `${e.localName}: ${e.innerText.slice(0, 60)}`);
}

test("no text is cut off", async () => {
  const name = "customer-notifications-delivery-worker-eu-west";
  await runJob(cluster.url, name, { service: { Name: name } });
  const alloc = await waitUntil("it runs", async () =>
    (await call(cluster.url, "GET", `/v1/job/${name}/allocations`)).find((a) => a.ClientStatus === "running"),
  );
  const pages = [
    ["jobs", name],
    [`jobs/${name}@default`, "no health check"],
    ["jobs/checkout@default", "Task groups"],
    [`allocations/${alloc.ID}`, "Started"],
    ["services", name],
    ["services/invoices@default", "Failing health checks"],
    ["clients", "payments-worker"],
    ["clients?view=table", "ready"],
    [`clients/${alloc.NodeID}`, name],
    ["servers", "follower"],
    ["events", `Version 0 of job ${name} was submitted`, "?search=eu-west"],
  ];
  const tab = await newPage();
  const findings = [];
  for (const [path, text, params = ""] of pages) {
    await tab.goto(`${cluster.url}/ui/${path}${params}`);
    await tab.locator("main .panel").getByText(text).first().waitFor();
    for (const [width, size] of Object.entries(viewports)) {
      await tab.setViewportSize(size);
      // Let the page react to its new size.
      await tab.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
      findings.push(...(await tab.evaluate(clippedTexts)).map((text) => `${path} at ${width} px: ${text}`));
    }
  }
  await tab.context().close();
  await purge(cluster.url, name);
  assert.deepEqual(findings, []);
});
