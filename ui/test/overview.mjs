// The overview, the command palette, keyboard shortcuts and settings.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, open, page, expectText } from "./fixtures.mjs";
import { call, runJob, waitUntil } from "./cluster.mjs";

test("the overview lists problems with their causes", async () => {
  await open("");
  await expectText(/problems?, 3 applications affected/);
  await expectText("panic: dial tcp 10.0.4.7:5432: connect: connection refused");
  for (const details of await page.getByRole("button", { name: "Details" }).all()) await details.click();
  await page.getByRole("list", { name: "Consequences" }).getByText("invoices has no endpoints").first().waitFor();
  await expectText(/Check "alive" is failing on/);
  await expectText("3 of 3 replicas cannot be placed");
  await expectText(/Closest fit/);
  await page.getByRole("region", { name: "Applications" }).getByRole("link", { name: "cache" }).waitFor();
  await page.getByRole("link", { name: "View placement failures" }).click();
  await expectText("Placement failures");
  await page.getByRole("link", { name: "Edit and plan" }).click();
  await page.getByRole("button", { name: "Plan", exact: true }).click();
  await expectText("3 allocations cannot be placed.");
});

test("the overview of a namespace without problems is healthy", async () => {
  await open("");
  await page.getByLabel("Namespace").selectOption("office");
  await expectText("No problems");
  await page.getByLabel("Namespace").selectOption("*");
  await expectText(/problems?, /);
});

test("a resolved problem disappears and new jobs appear without a reload", async () => {
  await open("");
  await runJob(cluster.url, "checkout", { count: 3, memory: 64 });
  await expectText(/2 problems, 2 applications affected/);
  await page.getByRole("link", { name: /^Jobs/ }).first().click();
  await expectText("unhealthy first");
  await runJob(cluster.url, "brand-new", {});
  await expectText("brand-new");
});

test("a favourite job appears on the overview", async () => {
  await open("jobs/search@default");
  await page.getByRole("button", { name: "More actions" }).click();
  await page.getByRole("button", { name: "Favorite", exact: true }).click();
  await open("");
  await page.getByRole("row", { name: /^search Favorite/ }).waitFor();
});

test("Ctrl-K finds an allocation by an ID prefix, without a mouse", async () => {
  await open("");
  const [alloc] = await call(cluster.url, "GET", "/v1/job/search/allocations");
  await page.keyboard.press("Control+k");
  await page.keyboard.type(alloc.ID.slice(0, 8));
  await page.getByRole("option", { name: alloc.ID.slice(0, 8) }).waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: alloc.Name }).waitFor();
  assert.ok(page.url().endsWith(`/ui/allocations/${alloc.ID}`));
});

test("a job can be stopped with the keyboard alone", async () => {
  await runJob(cluster.url, "aaa-first", {});
  await open("");
  await page.keyboard.press("g");
  await page.keyboard.press("j");
  await expectText("unhealthy first");
  await page.keyboard.press("/");
  await page.keyboard.type("aaa-first");
  await waitUntil("one job", async () => (await page.locator("a.name").count()) === 1);
  await page.getByLabel("Search jobs by name").press("Tab");
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "aaa-first" }).waitFor();
  await page.getByRole("button", { name: "Stop…" }).focus();
  await page.keyboard.press("Enter");
  await expectText("This stops 1 allocation.", "dialog[open]");
  await expectText("drover job stop aaa-first", "dialog[open]");
  await page.keyboard.press("Enter");
  await expectText("stopped", ".title");
  await page.keyboard.press("?");
  await expectText("Jump to any application, job, node or page", "dialog[open]");
  await page.keyboard.press("Escape");
});

test("settings survive a reload", async () => {
  await open("settings");
  await page.getByText("Dark", { exact: true }).click();
  await page.getByText("Off", { exact: true }).click();
  await page.reload();
  await page.getByRole("heading", { name: "Preferences" }).waitFor();
  assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
  await page.keyboard.press("?");
  assert.equal(await page.locator("dialog[open]").count(), 0);
  await page.getByText("System", { exact: true }).click();
  await page.getByText("On", { exact: true }).click();
});

test("Nomad UI URLs open the equivalent pages", async () => {
  const [alloc] = await call(cluster.url, "GET", "/v1/job/web/allocations");
  for (const [path, heading] of [
    ["jobs/web@default/allocations", "web"],
    ["jobs?namespace=*", "Jobs"],
    ["topology", "Nodes"],
    [`allocations/${alloc.ID}/server/logs`, alloc.Name],
    [`clients/${alloc.NodeID}/monitor`, alloc.NodeName],
  ]) {
    await open(path);
    await page.getByRole("heading", { name: heading, exact: true }).first().waitFor();
  }
});
