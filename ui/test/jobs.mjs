// The job list.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browser, cluster, open, page, expectText } from "./fixtures.mjs";
import { call, logIn, runJob, waitUntil } from "./cluster.mjs";

const rows = () => page.locator("tbody tr:not(.gap)");

test("a filter survives a reload", async () => {
  await open("jobs");
  await page.getByLabel("Search jobs by name").fill("pay");
  await waitUntil("one job", async () => (await rows().count()) === 1);
  await page.reload();
  await expectText("payments-worker");
  assert.equal(await rows().count(), 1);
});

test("unhealthy jobs come first, and replaced allocations do not count as failures", async () => {
  await runJob(cluster.url, "flaky", {
    script: { run_for: "100ms", exit_code: 1 },
    restart: { Attempts: 0, Mode: "fail" },
  });
  await waitUntil(
    "it failed",
    async () => (await call(cluster.url, "GET", "/v1/job/flaky/summary")).Summary.flaky.Failed > 0,
  );
  await runJob(cluster.url, "flaky", {});
  await open("jobs");
  await expectText("unhealthy first");
  assert.match(await rows().first().innerText(), /cannot be placed|task failed|not serving|ready/);
  await page.getByLabel("Search jobs by name").fill("flaky");
  await waitUntil("one job", async () => (await rows().count()) === 1);
  await rows().getByText(/^serving v\d+$/).waitFor();
  assert.equal(await rows().locator(".failed").count(), 0);
});

test("several jobs can be stopped together, after a confirmation", async () => {
  await open("jobs");
  await page.getByLabel("Select cache").check();
  await page.getByLabel("Select mail").check();
  await page.getByRole("region", { name: "Selected jobs" }).getByRole("button", { name: "Stop…" }).click();
  await expectText("This stops 4 allocations.", "dialog[open]");
  await expectText("drover job stop mail --namespace office", "dialog[open]");
  await page.locator("dialog[open]").getByRole("button", { name: "Stop", exact: true }).click();
  await page.getByRole("button", { name: "Stopped" }).click();
  await expectText("cache");
  await expectText("mail");
});

test("seven tabs share one open stream, and none when they are hidden", async () => {
  const context = await browser.newContext();
  await logIn(context, cluster.url);
  let streams = 0;
  const isStream = (r) => r.url().includes("/event/stream");
  context.on("request", (r) => isStream(r) && streams++);
  context.on("requestfailed", (r) => isStream(r) && streams--);
  context.on("requestfinished", (r) => isStream(r) && streams--);
  try {
    const tabs = [];
    for (let i = 0; i < 7; i++) {
      tabs.push(await context.newPage());
      await tabs[i].goto(`${cluster.url}/ui/jobs?search=seen-by`);
      await tabs[i].getByText("No matching jobs").waitFor();
    }
    await waitUntil("one tab listens for all", () => streams === 1);
    await runJob(cluster.url, "seen-by-all", {});
    await Promise.all(tabs.map((t) => t.getByRole("link", { name: "seen-by-all" }).waitFor()));
    for (const t of tabs) {
      await t.evaluate(() => {
        Object.defineProperty(document, "hidden", { get: () => true });
        document.dispatchEvent(new Event("visibilitychange"));
      });
    }
    await waitUntil("no stream", () => streams === 0);
  } finally {
    await context.close();
  }
});

test("10,000 jobs scroll smoothly", async () => {
  const total = 10_000;
  const batchSize = 500;
  for (let from = 0; from < total; from += batchSize) {
    const Jobs = Array.from({ length: batchSize }, (_, i) => ({
      Job: {
        ID: `many-${from + i}`,
        Type: "service",
        Datacenters: ["*"],
        TaskGroups: [{ Name: "a", Count: 0, Tasks: [{ Name: "a", Driver: "fake" }] }],
      },
    }));
    // A request may time out on a busy machine. The idempotency token makes retries safe.
    const register = () =>
      call(cluster.url, "PUT", `/v1/jobs/apply?idempotency_token=many-${from}`, { Jobs }).catch(() => false);
    await waitUntil("the jobs are registered", register, 60_000);
  }
  await open("jobs?search=many-&sort=Name");
  await expectText("10,000");
  await expectText("many-0");
  const elements = await page.evaluate(async () => {
    let peak = 0;
    for (let y = 0; y < document.documentElement.scrollHeight; y += document.documentElement.scrollHeight / 20) {
      scrollTo(0, y);
      await new Promise(requestAnimationFrame);
      peak = Math.max(peak, document.querySelectorAll("main *").length);
    }
    return peak;
  });
  // The list grows while its later pages load.
  const showsLast = () => {
    scrollTo(0, document.documentElement.scrollHeight);
    return document.querySelector("main").textContent.includes("many-9999");
  };
  await waitUntil("the last job is shown", () => page.evaluate(showsLast), 60_000);
  assert.ok(elements < 4_000, `${elements} elements`);
});
