// The log viewer: merging, searching, pausing and reading from a start time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, open, page, expectText } from "./fixtures.mjs";
import { call, waitUntil } from "./cluster.mjs";

const lines = () => page.locator(".logs li").count();
const restart = (a) => call(cluster.url, "PUT", `/v1/client/allocation/${a.ID}/restart`, {});

test("a job's logs are one stream, which continues while it is searched", async () => {
  await open("jobs/web@default");
  await expectText("web[0]", ".logs");
  await expectText("web[5]", ".logs");
  await page.getByLabel("Search logs").fill("/cart.*201/");
  await waitUntil("only what matches", async () => (await lines()) === 6);
  const [first] = await call(cluster.url, "GET", "/v1/job/web/allocations");
  await restart(first);
  await waitUntil("a new line", async () => (await lines()) === 7);
});

test("paused logs count what they miss, and catch up", async () => {
  const [first] = await call(cluster.url, "GET", "/v1/job/web/allocations");
  await open(`allocations/${first.ID}`);
  await expectText("listening on", ".logs");
  const before = await lines();
  await page.getByRole("button", { name: "Pause" }).click();
  await restart(first);
  await expectText("Paused, 5 new", ".logs");
  assert.equal(await lines(), before);
  await page.getByRole("button", { name: "Follow" }).click();
  await waitUntil("the missed lines", async () => (await lines()) === before + 5);
  await page.getByLabel("Start time").fill("2001-01-01T00:00:01");
  await expectText("From the start time", ".logs");
  await page.getByRole("button", { name: "Previous run" }).click();
});

test("an unreachable node interrupts only its own logs", async () => {
  const allocs = await call(cluster.url, "GET", "/v1/job/web/allocations");
  const lost = allocs.find((a) => a.NodeName === "fra-01");
  const survivor = allocs.find((a) => a.NodeName !== "fra-01");
  await open("jobs/web@default");
  await expectText(`web[${lost.Index}]`, ".logs");
  await cluster.send("stop fra-01");
  await expectText("node fra-01 is unreachable: its logs are missing", ".logs");
  const before = await lines();
  await restart(survivor);
  await waitUntil("lines of the others", async () => (await lines()) >= before + 5);
  await cluster.send("start fra-01");
});
