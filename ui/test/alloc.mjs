// The allocation page: files and resource usage.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { cluster, newPage, open, page, expectText } from "./fixtures.mjs";
import { call } from "./cluster.mjs";

const allocOf = async (job) =>
  (await call(cluster.url, "GET", `/v1/job/${job}/allocations`)).find(
    (a) => a.Index === 0 && a.DesiredStatus === "run",
  );

test("files can be viewed and downloaded", async () => {
  const alloc = await allocOf("search");
  await open(`allocations/${alloc.ID}`);
  await page.getByRole("link", { name: "Files" }).click();
  await page.getByRole("link", { name: "alloc/", exact: true }).click();
  await page.getByRole("link", { name: "logs/", exact: true }).click();
  const saved = async (name) => {
    const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name }).first().click()]);
    return [file.suggestedFilename(), await readFile(await file.path(), "utf8")];
  };
  assert.deepEqual(await saved("Download server.stdout"), ["server.stdout", "index loaded in 4.1 s\n"]);
  const [name, archive] = await saved("Download logs");
  assert.equal(name, "logs.tar");
  assert.match(archive, /server\.stdout[^]*index loaded/);
  await page.getByRole("link", { name: "server.stdout", exact: true }).click();
  await expectText("index loaded in 4.1 s");
});

test("an allocation's resource usage is charted, also after a reload", async () => {
  const alloc = await allocOf("search");
  await open(`allocations/${alloc.ID}`);
  const chart = page.getByRole("img", { name: /^Memory: 256 MiB now, .*of 512 MiB/ });
  await chart.waitFor();
  await page.reload();
  await chart.waitFor();
});

test("a chart is scaled to the limit, however little is used", async () => {
  const alloc = await allocOf("search");
  const tab = await newPage();
  const points = [0, 10, 20].map((s) => ({
    Time: 1_700_000_000 + s,
    CPU: 1,
    CPUMax: 1,
    Memory: 2048,
    MemoryMax: 2048,
  }));
  await tab.route(/\/stats\?/, (r) =>
    r.fulfill({ json: { History: { Step: 10, MHz: 2000, Series: { server: points } } } }),
  );
  await tab.goto(`${cluster.url}/ui/allocations/${alloc.ID}`);
  const chart = tab.locator(".chart", { hasText: "Memory" });
  await chart.waitFor();
  assert.deepEqual(await chart.locator(".y-axis li").allInnerTexts(), ["512 MiB", "256 MiB", "0"]);
  const [used, whole] = await Promise.all([".used", "svg"].map((s) => chart.locator(s).boundingBox()));
  assert.ok(used.height < 0.05 * whole.height, `2 MiB fill ${used.height} of ${whole.height} px`);
  await tab.context().close();
});
