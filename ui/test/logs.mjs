// Logs: one stream, which can be searched, paused and read from a time on.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, open, page, see } from "./fixtures.mjs";
import { call, until } from "./cluster.mjs";

const lines = () => page.locator(".logs li").count();
const restart = (a) => call(herd.url, "PUT", `/v1/client/allocation/${a.ID}/restart`, {});

test("a job's logs are one stream, which goes on while it is searched", async () => {
  await open("jobs/web@default");
  await see("web[0]", ".logs");
  await see("web[5]", ".logs");
  await page.getByLabel("Search logs").fill("/cart.*201/");
  await until("only what matches", async () => (await lines()) === 6);
  const [first] = await call(herd.url, "GET", "/v1/job/web/allocations");
  await restart(first);
  await until("a new line", async () => (await lines()) === 7);
});

test("paused logs count what they miss, and catch up", async () => {
  const [first] = await call(herd.url, "GET", "/v1/job/web/allocations");
  await open(`allocations/${first.ID}`);
  await see("listening on", ".logs");
  const before = await lines();
  await page.getByRole("button", { name: "Pause" }).click();
  await restart(first);
  await see("Paused, 5 new", ".logs");
  assert.equal(await lines(), before);
  await page.getByRole("button", { name: "To the end" }).click();
  await until("the missed lines", async () => (await lines()) === before + 5);
  await page.getByLabel("Show from a time on").fill("2001-01-01T00:00:01");
  await see("Since then", ".logs");
  await page.getByRole("button", { name: "Previous run" }).click();
});

test("a node that is gone ends only its part of the logs", async () => {
  const allocs = await call(herd.url, "GET", "/v1/job/web/allocations");
  const lost = allocs.find((a) => a.NodeName === "fra-01");
  const lives = allocs.find((a) => a.NodeName !== "fra-01");
  await open("jobs/web@default");
  await see(`web[${lost.Index}]`, ".logs");
  await herd.tell("stop fra-01");
  await see("node fra-01 does not answer: its part of the logs is missing", ".logs");
  const before = await lines();
  await restart(lives);
  await until("lines of the others", async () => (await lines()) >= before + 5);
  await herd.tell("start fra-01");
});
