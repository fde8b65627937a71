// The list of jobs.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browser, herd, open, page, see } from "./fixtures.mjs";
import { call, logIn, run, until } from "./cluster.mjs";

const rows = () => page.locator("tbody tr:not(.gap)");

test("a filter survives a reload", async () => {
  await open("jobs");
  await page.getByLabel("Search jobs by name").fill("pay");
  await until("one job", async () => (await rows().count()) === 1);
  await page.reload();
  await see("payments-worker");
  assert.equal(await rows().count(), 1);
});

test("troubled jobs come first, and the past is not red", async () => {
  await run(herd.url, "flaky", { script: { run_for: "100ms", exit_code: 1 }, restart: { Attempts: 0, Mode: "fail" } });
  await until("it failed", async () => (await call(herd.url, "GET", "/v1/job/flaky/summary")).Summary.flaky.Failed > 0);
  await run(herd.url, "flaky", {});
  await open("jobs");
  await see("troubled ones first");
  assert.match(await rows().first().innerText(), /no place|keep crashing|not ready/);
  await page.getByLabel("Search jobs by name").fill("flaky");
  await until("one job", async () => (await rows().count()) === 1);
  await rows().getByText("running", { exact: true }).waitFor();
  assert.equal(await rows().locator(".failed").count(), 0);
});

test("jobs can be stopped together, and the consequence is said before", async () => {
  await open("jobs");
  await page.getByLabel("Choose cache").check();
  await page.getByLabel("Choose mail").check();
  await page.getByRole("region", { name: "Chosen jobs" }).getByRole("button", { name: "Stop…" }).click();
  await see("This stops 4 allocations.", "dialog[open]");
  await see("drover job stop mail --namespace office", "dialog[open]");
  await page.locator("dialog[open]").getByRole("button", { name: "Stop", exact: true }).click();
  await page.getByRole("button", { name: "Ended" }).click();
  await see("cache");
  await see("mail");
});

test("seven tabs work at once, with one open stream, and none when they are hidden", async () => {
  const context = await browser.newContext();
  await logIn(context, herd.url);
  let streams = 0;
  const isStream = (r) => r.url().includes("/event/stream");
  context.on("request", (r) => isStream(r) && streams++);
  context.on("requestfailed", (r) => isStream(r) && streams--);
  context.on("requestfinished", (r) => isStream(r) && streams--);
  try {
    const tabs = [];
    for (let i = 0; i < 7; i++) {
      tabs.push(await context.newPage());
      await tabs[i].goto(`${herd.url}/ui/jobs?search=seen-by`);
      await tabs[i].getByText("No job is like that").waitFor();
    }
    await until("one tab listens for all", () => streams === 1);
    await run(herd.url, "seen-by-all", {});
    await Promise.all(tabs.map((t) => t.getByRole("link", { name: "seen-by-all" }).waitFor()));
    for (const t of tabs) {
      await t.evaluate(() => {
        Object.defineProperty(document, "hidden", { get: () => true });
        document.dispatchEvent(new Event("visibilitychange"));
      });
    }
    await until("no stream", () => streams === 0);
  } finally {
    await context.close();
  }
});

test("10,000 jobs scroll smoothly", async () => {
  const many = 10_000, each = 500;
  for (let from = 0; from < many; from += each) {
    const Jobs = Array.from({ length: each }, (_, i) => ({
      Job: {
        ID: `many-${from + i}`, Type: "service", Datacenters: ["*"],
        TaskGroups: [{ Name: "a", Count: 0, Tasks: [{ Name: "a", Driver: "fake" }] }],
      },
    }));
    // A busy machine may not answer in time: with the same token the request is carried out once.
    const ask = () => call(herd.url, "PUT", `/v1/jobs/apply?idempotency_token=many-${from}`, { Jobs }).catch(() => false);
    await until("the jobs are registered", ask, 60_000);
  }
  await open("jobs?search=many-&sort=Name");
  await see("10,000");
  await see("many-0");
  const elements = await page.evaluate(async () => {
    let most = 0;
    for (let y = 0; y < document.documentElement.scrollHeight; y += document.documentElement.scrollHeight / 20) {
      scrollTo(0, y);
      await new Promise(requestAnimationFrame);
      most = Math.max(most, document.querySelectorAll("main *").length);
    }
    scrollTo(0, document.documentElement.scrollHeight);
    return most;
  });
  await see("many-9999");
  assert.ok(elements < 4_000, `${elements} elements`);
});
