// The job editor: validation, planning and submitting.
import assert from "node:assert/strict";
import { test } from "node:test";
import { browserErrors, cluster, open, page, expectText } from "./fixtures.mjs";
import { call, runJob } from "./cluster.mjs";

const source = (count) => `job "shop" {
  group "web" {
    count = ${count}
    update { min_healthy_time = "0s" }
    task "server" {
      driver = "fake"
      resources { memory = 64 }
    }
  }
}
`;
const editor = () => page.getByLabel("Job file", { exact: true }).last();
const button = (name) => page.getByRole("button", { name, exact: true });

test("a job is written, planned and run; editing it again shows the original source", async () => {
  await open("jobs");
  await page.getByRole("link", { name: "Deploy", exact: true }).click();
  await button("A job file").click();
  await page.getByRole("button", { name: "Web server" }).click();
  await expectText("nginx:1.29", ".code");
  await editor().fill(source(2));
  await button("Plan").click();
  await expectText("2 allocations will be placed.");
  await button("Run").click();
  await page.waitForURL(/applications\/.*shop@default/);
  await open("jobs/shop@default");
  await page.getByRole("link", { name: "Edit" }).click();
  await page.getByRole("heading", { name: "Edit shop" }).waitFor();
  assert.equal(await editor().inputValue(), source(2));
  await editor().fill(source(3));
  await button("Plan").click();
  await expectText("count", ".diff");
  await expectText("1 allocation will be placed.");
  await button("Run").click();
  await expectText("3 of 3", "section[aria-label='Task groups']");
});

test("an edit keeps the count of a scaled group, unless it changes that count", async () => {
  for (const [scaled, edited, want] of [
    [0, source(3).replace("64", "48"), 0],
    [1, source(3).replace("64", "32"), 1],
    [1, source(2), 2],
  ]) {
    await call(cluster.url, "PUT", "/v1/job/shop/scale", { Target: { Group: "web" }, Count: scaled });
    await open("jobs/run?job=shop@default");
    await editor().fill(edited);
    await button("Plan").click();
    await button("Run").click();
    await page.waitForURL(/jobs\/shop@default/);
    assert.equal((await call(cluster.url, "GET", "/v1/job/shop")).TaskGroups[0].Count, want);
  }
});

test("an error marks its line while the user types", async () => {
  await open("jobs/run");
  await editor().fill(source(2).replace("memory", "memroy"));
  await expectText(/did you mean "memory"/, ".notes");
  assert.equal(await page.locator(".code .error").count(), 1);
  assert.match(await page.locator(".code .error").textContent(), /memroy = 64/);
  await page.getByRole("button", { name: "Line 7" }).click();
  await page.keyboard.type("memory");
  await page.locator(".notes").waitFor({ state: "detached" });
  // The browser logs the response that reported the error.
  browserErrors.splice(0, Infinity, ...browserErrors.filter((e) => !/status of 400/.test(e)));
});

test("a concurrent change by another user is not overwritten", async () => {
  await runJob(cluster.url, "contested", { count: 1 });
  await open("jobs/run?job=contested@default");
  await expectText("shown as JSON because the source is not stored");
  await runJob(cluster.url, "contested", { count: 2 });
  const text = await editor().inputValue();
  await editor().fill(text.replace('"MemoryMB": 64', '"MemoryMB": 96'));
  await button("Plan").click();
  await expectText("contested was modified while you were editing");
  await expectText("updated from version 0 to 1");
  assert.equal(await button("Run").count(), 0);
  await button("Keep my draft").click();
  await button("Run").click();
  await page.waitForURL(/jobs\/contested@default/);
  const job = await call(cluster.url, "GET", "/v1/job/contested");
  assert.equal(job.TaskGroups[0].Tasks[0].Resources.MemoryMB, 96);
});
