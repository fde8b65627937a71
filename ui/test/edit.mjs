// Writing a job: what is wrong with it, what it would do, and running it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, open, page, see } from "./fixtures.mjs";
import { call, run } from "./cluster.mjs";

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

test("a job is written, planned and run; then it is edited as it was written", async () => {
  await open("jobs");
  await page.getByRole("link", { name: "Run a job" }).click();
  await page.getByRole("button", { name: "A web server" }).click();
  await see("nginx:1.29", ".code");
  await editor().fill(source(2));
  await button("Plan").click();
  await see("2 allocations are placed.");
  await button("Run").click();
  await page.getByRole("heading", { name: "shop" }).waitFor();
  await page.getByRole("link", { name: "Edit" }).click();
  await page.getByRole("heading", { name: "Edit shop" }).waitFor();
  assert.equal(await editor().inputValue(), source(2));
  await editor().fill(source(3));
  await button("Plan").click();
  await see("group.web.count", ".diff");
  await see("1 allocation is placed.");
  await button("Run").click();
  await see("3 of 3", "section[aria-label=Groups]");
});

test("a mistake marks its line, while it is written", async () => {
  await open("jobs/run");
  await editor().fill(source(2).replace("memory", "memroy"));
  await see(/did you mean "memory"/, ".notes");
  assert.equal(await page.locator(".code .wrong").count(), 1);
  assert.match(await page.locator(".code .wrong").textContent(), /memroy = 64/);
  await page.getByRole("button", { name: "Line 7" }).click();
  await page.keyboard.type("memory");
  await page.locator(".notes").waitFor({ state: "detached" });
});

test("what somebody else changed meanwhile is not overwritten", async () => {
  await run(herd.url, "contested", { count: 1 });
  await open("jobs/run?job=contested@default");
  await see("as JSON: its text is not stored");
  await run(herd.url, "contested", { count: 2 });
  const text = await editor().inputValue();
  await editor().fill(text.replace('"MemoryMB": 64', '"MemoryMB": 96'));
  await button("Plan").click();
  await see("contested was changed since you read it");
  await see("Version 0 became version 1");
  assert.equal(await button("Run").count(), 0);
  await button("Go on with my text").click();
  await button("Run").click();
  await page.getByRole("heading", { name: "contested" }).waitFor();
  const job = await call(herd.url, "GET", "/v1/job/contested");
  assert.equal(job.TaskGroups[0].Tasks[0].Resources.MemoryMB, 96);
});
