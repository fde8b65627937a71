// Nodes and servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, newPage, open, page, see } from "./fixtures.mjs";
import { call, run, until } from "./cluster.mjs";
import { large } from "./nodes-data.mjs";

test("room for an ask is what a job that asks for it is told", async () => {
  await run(herd.url, "giant", { memory: 400_000 });
  const why = await until("it waits", () => call(herd.url, "GET", "/v1/job/giant/why").then((w) => w.Groups[0].NearestMiss && w));
  const [short] = why.Groups[0].NearestMiss.Failed;
  await open("clients?need=400000");
  await see(short, ".title");
  await page.getByLabel("Memory in MiB").fill("64");
  await see(/allocations of 64 MiB would fit, on 3 of 3 nodes/, ".title");
});

// Of the page's own processor time, as others use the machine: so little is less than a half second where they do not.
test("5,000 nodes with 100,000 allocations are drawn within 500 ms, and can be walked by keyboard", async (t) => {
  const tab = await newPage();
  try {
    const answer = JSON.stringify(large(5_000, 20));
    await tab.route(/v1\/topology/, (route) => route.fulfill({ body: answer, headers: { etag: "x" } }));
    const inside = await tab.context().newCDPSession(tab);
    await inside.send("Performance.enable", { timeDomain: "threadTicks" });
    const spent = async () => (await inside.send("Performance.getMetrics")).metrics.find((m) => m.name === "TaskDuration").value;
    const before = await spent();
    await tab.goto(`${herd.url}/ui/clients`);
    await until("it is drawn", () => tab.evaluate(() => performance.getEntriesByName("nodes drawn").length >= 3));
    const took = await spent() - before;
    t.diagnostic(`drawn in ${took} s`);
    assert.ok(took < 0.5, `${took} s`);
    await tab.locator("canvas").first().focus();
    const name = () => tab.locator(".side h2").innerText();
    const first = await name();
    await tab.keyboard.press("ArrowRight");
    await until("another node is chosen", async () => (await name()) !== first);
  } finally {
    await tab.close();
  }
});

test("a drain says what moves where, goes on before the reader's eyes, and can be canceled", async () => {
  const [alloc] = await call(herd.url, "GET", "/v1/job/web/allocations");
  await open(`clients/${alloc.NodeID}`);
  await page.getByRole("button", { name: "Drain…" }).click();
  await see(/allocations? moves? to \d other nodes?\./, "dialog[open]");
  await see(`drover node drain --deadline 1h ${alloc.NodeName}`, "dialog[open]");
  await page.locator("dialog[open]").getByRole("button", { name: "Drain", exact: true }).click();
  await see("It is being emptied");
  await page.getByRole("button", { name: "Cancel the drain…" }).click();
  await page.locator("dialog[open]").getByRole("button", { name: "Cancel the drain", exact: true }).click();
  await page.getByRole("button", { name: "Drain…" }).waitFor();
});

test("a node that is gone shows within 10 s", async () => {
  const name = Object.keys(herd.urls).at(-1);
  await open("clients");
  const began = Date.now();
  await herd.tell(`stop ${name}`);
  await page.locator(".card", { hasText: name }).getByText(/does not answer|down/).waitFor();
  assert.ok(Date.now() - began < 10_000);
  await herd.tell(`start ${name}`);
  await page.locator(".card", { hasText: name }).getByText(/[GM]iB/).waitFor();
});
