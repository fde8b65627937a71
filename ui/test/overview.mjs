// The overview, and finding things from everywhere.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, open, page, see } from "./fixtures.mjs";
import { call, run, until } from "./cluster.mjs";

test("the overview says what is wrong, and why", async () => {
  await open("");
  await see(/problems?, 3 jobs affected/);
  await see("the service has no endpoint");
  await see(/Check "alive" fails on/);
  await see("3 of 3 allocations have no place");
  await see(/comes nearest to a place on/);
  await see("panic: dial tcp 10.0.4.7:5432: connect: connection refused");
  await page.getByRole("link", { name: "All reasons" }).click();
  await see("Why allocations have no place");
  await page.getByRole("link", { name: "Edit and plan" }).click();
  await page.getByRole("button", { name: "Plan", exact: true }).click();
  await see("3 allocations without a place.");
});

test("it says so when all is well, here in one namespace", async () => {
  await open("");
  await page.getByLabel("Namespace").selectOption("office");
  await see("All is well");
  await see("Nothing needs you");
  await page.getByLabel("Namespace").selectOption("*");
  await see(/problems?, /);
});

test("a mended problem vanishes, and new jobs appear, unasked", async () => {
  await open("");
  await run(herd.url, "checkout", { count: 3, memory: 64 });
  await see(/3 problems, 2 jobs affected/);
  await page.getByRole("link", { name: /^Jobs/ }).first().click();
  await see("troubled ones first");
  await run(herd.url, "brand-new", {});
  await see("brand-new");
});

test("a pinned job stands on the overview", async () => {
  await open("jobs/search@default");
  await page.getByRole("button", { name: "Pin", exact: true }).click();
  await open("");
  await page.getByRole("region", { name: /Pinned/ }).getByRole("link", { name: "search" }).waitFor();
});

test("Ctrl-K finds an allocation by the beginning of its ID, without a mouse", async () => {
  await open("");
  const [alloc] = await call(herd.url, "GET", "/v1/job/search/allocations");
  await page.keyboard.press("Control+k");
  await page.keyboard.type(alloc.ID.slice(0, 8));
  await page.getByRole("option", { name: alloc.ID.slice(0, 8) }).waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: alloc.Name }).waitFor();
  assert.ok(page.url().endsWith(`/ui/allocations/${alloc.ID}`));
});

test("the keyboard is enough to stop a job", async () => {
  await run(herd.url, "aaa-first", {});
  await open("");
  await page.keyboard.press("g");
  await page.keyboard.press("j");
  await see("troubled ones first");
  await page.keyboard.press("/");
  await page.keyboard.type("aaa-first");
  await until("one job", async () => (await page.locator("a.name").count()) === 1);
  await page.getByLabel("Search jobs by name").press("Tab");
  await page.keyboard.press("j");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "aaa-first" }).waitFor();
  await page.getByRole("button", { name: "Stop…" }).focus();
  await page.keyboard.press("Enter");
  await see("This stops 1 allocation.", "dialog[open]");
  await see("drover job stop aaa-first", "dialog[open]");
  await page.keyboard.press("Enter");
  await see("stopped", ".title");
  await page.keyboard.press("?");
  await see("Jump to any job, allocation, node or page", "dialog[open]");
  await page.keyboard.press("Escape");
});

test("settings last", async () => {
  await open("settings");
  await page.getByText("Dark", { exact: true }).click();
  await page.getByText("Off", { exact: true }).click();
  await page.reload();
  await page.getByRole("heading", { name: "Settings" }).waitFor();
  assert.equal(await page.evaluate(() => getComputedStyle(document.documentElement).colorScheme), "dark");
  await page.keyboard.press("?");
  assert.equal(await page.locator("dialog[open]").count(), 0);
  await page.getByText("As the system").click();
  await page.getByText("On", { exact: true }).click();
});

test("bookmarks of Nomad lead to the same things", async () => {
  const [alloc] = await call(herd.url, "GET", "/v1/job/web/allocations");
  for (const [path, heading] of [
    ["jobs/web@default/allocations", "web"], ["jobs?namespace=*", "Jobs"], ["topology", "Nodes"],
    [`allocations/${alloc.ID}/server/logs`, alloc.Name], [`clients/${alloc.NodeID}/monitor`, alloc.NodeName],
  ]) {
    await open(path);
    await page.getByRole("heading", { name: heading, exact: true }).first().waitFor();
  }
});
