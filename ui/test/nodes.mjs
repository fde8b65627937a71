// Nodes and servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, newPage, open, page, expectText } from "./fixtures.mjs";
import { call, runJob, waitUntil } from "./cluster.mjs";
import { largeTopology } from "./nodes-data.mjs";
import { scale, scaleCPU } from "./speed.mjs";

test("the capacity search gives the same reason as a job of that size", async () => {
  await runJob(cluster.url, "giant", { memory: 400_000 });
  const explanation = await waitUntil("it waits", () =>
    call(cluster.url, "GET", "/v1/job/giant/why").then((w) => w.Groups[0].NearestMiss && w),
  );
  const [reason] = explanation.Groups[0].NearestMiss.Failed;
  await open("clients?need=400000");
  await expectText(reason, ".title");
  await page.getByLabel("Memory in MiB").fill("64");
  await expectText(/allocations of 64 MiB would fit on 3 of 3 nodes/, ".title");
});

test("a small cluster's map shows what runs on each node, and the list gets usage in one request", async () => {
  const [alloc] = await call(cluster.url, "GET", "/v1/job/search/allocations");
  await open("clients");
  const card = page.locator(".card", { has: page.getByRole("heading", { name: alloc.NodeName }) });
  await card.getByRole("link", { name: /^search/ }).waitFor();
  await card.scrollIntoViewIfNeeded(); // only the nodes on screen are measured
  await card.getByRole("row", { name: /^Memory .* \d+% [1-9]\d*%$/ }).waitFor();

  const request = page.waitForRequest(/v1\/nodes\/stats/);
  await page.getByRole("button", { name: "Table" }).click();
  assert.equal(new URL((await request).url()).searchParams.get("nodes").split(",").length, 3);
  for (const name of Object.keys(cluster.urls)) {
    await page.getByRole("row", { name: new RegExp(`^${name} ready .* [1-9]\\d*% \\d+%`) }).waitFor();
  }
});

test("declaring a node lost names the jobs and volumes that it affects", async () => {
  const [alloc] = await call(cluster.url, "GET", "/v1/job/search/allocations");
  await call(cluster.url, "PUT", "/v1/volumes", { Name: "scans", NodeID: alloc.NodeID });
  await waitUntil("it exists", async () => (await call(cluster.url, "GET", "/v1/volume/scans")).Status === "ready");
  await open(`clients/${alloc.NodeID}`);
  await page.getByRole("button", { name: "Declare lost…" }).click();
  await expectText(/replaces \d+ allocations? of \w/, "dialog[open]");
  await expectText("are unavailable until it returns: scans.", "dialog[open]");
  await page.keyboard.press("Escape");
  await call(cluster.url, "DELETE", "/v1/volume/scans");
});

// Measure the page's CPU time instead of wall time, because other processes share the machine.
test("5,000 nodes with 100,000 allocations are drawn within 500 ms, and can be navigated by keyboard", async (t) => {
  const tab = await newPage();
  try {
    const topology = JSON.stringify(largeTopology(5_000, 20));
    await tab.route(/v1\/topology/, (route) => route.fulfill({ body: topology, headers: { etag: "x" } }));
    const cdp = await tab.context().newCDPSession(tab);
    await cdp.send("Performance.enable", { timeDomain: "threadTicks" });
    const cpuTime = async () =>
      (await cdp.send("Performance.getMetrics")).metrics.find((m) => m.name === "TaskDuration").value;
    const before = await cpuTime();
    await tab.goto(`${cluster.url}/ui/clients`);
    await waitUntil("it is drawn", () => tab.evaluate(() => performance.getEntriesByName("nodes drawn").length >= 3));
    const took = (await cpuTime()) - before;
    t.diagnostic(`drawn in ${took} s`);
    assert.ok(took < scaleCPU(0.5), `${took} s`);
    await tab.locator("canvas").first().focus();
    const name = () => tab.locator(".details h2").innerText();
    const first = await name();
    await tab.keyboard.press("ArrowRight");
    await waitUntil("another node is selected", async () => (await name()) !== first);
  } finally {
    await tab.close();
  }
});

test("a drain previews its migrations, shows its progress, and can be stopped", async () => {
  const [alloc] = await call(cluster.url, "GET", "/v1/job/web/allocations");
  await open(`clients/${alloc.NodeID}`);
  await page.getByRole("button", { name: "Drain…" }).click();
  await expectText(/allocations? will migrate to \d other nodes?\./, "dialog[open]");
  await expectText(`drover node drain --deadline 1h ${alloc.NodeName}`, "dialog[open]");
  await page.locator("dialog[open]").getByRole("button", { name: "Drain", exact: true }).click();
  await expectText("Draining", "section[aria-label=Draining]");
  await page.getByRole("button", { name: "Stop drain…" }).click();
  await page.locator("dialog[open]").getByRole("button", { name: "Stop drain", exact: true }).click();
  await page.getByRole("button", { name: "Drain…" }).waitFor();
});

test("an unreachable node is shown within 10 s", async () => {
  const name = Object.keys(cluster.urls).at(-1);
  await open("clients");
  const start = Date.now();
  await cluster.send(`stop ${name}`);
  await page
    .locator(".card", { hasText: name })
    .locator(".head")
    .getByText(/unreachable|down/)
    .waitFor();
  const took = Date.now() - start;
  assert.ok(took < 5_000 + scale(5_000), `${took} ms`); // failure detection takes 5 s on any host
  await cluster.send(`start ${name}`);
  await page
    .locator(".card", { hasText: name })
    .getByText(/[GM]iB free/)
    .waitFor();
});
