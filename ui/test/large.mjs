// Lists and the job page in a cluster of 5,000 nodes and 100,000 allocations. Each test multiplies a real response.
import assert from "node:assert/strict";
import { test } from "node:test";
import { call } from "./cluster.mjs";
import { cluster, newPage } from "./fixtures.mjs";
import { largeTopology } from "./nodes-data.mjs";

const uuid = (i) => `00000000-0000-4000-8000-${String(i).padStart(12, "0")}`;
const elements = (tab) => tab.locator("main *").count();

/** Serves a list as the API does, in pages if the request asks for them. It returns the sizes of the responses. */
async function serveList(tab, pattern, total, item) {
  const sizes = [];
  await tab.route(pattern, (route) => {
    const params = new URL(route.request().url()).searchParams;
    const from = Number(params.get("next_token"));
    const length = Math.min(Number(params.get("per_page")) || total, total - from);
    sizes.push(length);
    const json = Array.from({ length }, (_, i) => item(from + i));
    return route.fulfill({ json, headers: { "X-Drover-Total": String(total) } });
  });
  return sizes;
}

test("the table of 5,000 nodes loads and measures only those near the screen", async (t) => {
  const [node] = await call(cluster.url, "GET", "/v1/nodes");
  const tab = await newPage();
  t.after(() => tab.context().close());
  const topology = JSON.stringify(largeTopology(5_000, 20));
  await tab.route(/v1\/topology/, (route) => route.fulfill({ body: topology }));
  const sizes = await serveList(tab, /v1\/nodes\?/, 5_000, (i) => ({ ...node, ID: uuid(i), Name: `n${i}` }));
  await tab.route(/v1\/nodes\/stats/, (route) => {
    const ids = new URL(route.request().url()).searchParams.get("nodes").split(",");
    sizes.push(ids.length);
    const Stats = { CPUPercent: 12, Cores: 8, MemUsed: 34, MemTotal: 100 };
    return route.fulfill({ json: ids.map((NodeID) => ({ NodeID, Stats })) });
  });
  const measured = (name) => tab.locator("tr", { has: tab.getByText(name, { exact: true }) }).getByText("34%");

  await tab.goto(`${cluster.url}/ui/clients?view=table`);
  await tab.getByText("100,000 allocations").waitFor();
  await measured("n0").waitFor();
  await tab.evaluate(() => scrollTo(0, document.documentElement.scrollHeight));
  await tab.getByText("n4999", { exact: true }).scrollIntoViewIfNeeded();
  await measured("n4999").waitFor();
  assert.ok(Math.max(...sizes) <= 100, `responses of ${sizes} nodes`);
  assert.ok((await elements(tab)) < 6_000, `${await elements(tab)} elements`);
});

test("a job with 100,000 allocations is shown from a few hundred of them", async (t) => {
  const [alloc] = (await call(cluster.url, "GET", "/v1/job/web/allocations")).filter((a) => a.DesiredStatus === "run");
  const job = await call(cluster.url, "GET", "/v1/job/web");
  const [listed] = await call(cluster.url, "GET", "/v1/jobs?prefix=web");
  job.TaskGroups[0].Count = 100_000;
  for (const j of [job, listed]) {
    Object.assign(j.JobSummary.Summary.web, { Wanted: 100_000, Running: 100_000, Ready: 100_000 });
  }
  const tab = await newPage();
  t.after(() => tab.context().close());
  await tab.route(/v1\/job\/web\?/, (route) => route.fulfill({ json: job }));
  await serveList(tab, /v1\/jobs\?/, 1, () => listed);
  const sizes = await serveList(tab, /v1\/job\/web\/allocations/, 100_000, (i) => ({ ...alloc, ID: uuid(i), Index: i }));
  await tab.route(/v1\/job\/web\/allocations.*sort=-ModifyIndex/, (route) => route.fulfill({ json: [] })); // none ended

  await tab.goto(`${cluster.url}/ui/jobs`);
  await tab.getByRole("img", { name: "100,000 running" }).waitFor();
  assert.ok((await elements(tab)) < 200, `${await elements(tab)} elements`);
  await tab.getByRole("link", { name: "web", exact: true }).click();
  await tab.getByText("200 of 100,000, unhealthy first").waitFor();
  const cell = tab.getByRole("cell", { name: "100,000 of 100,000" });
  assert.ok(await cell.evaluate((e) => e.scrollWidth <= e.clientWidth), "the count does not fit its column");
  assert.ok(Math.max(...sizes) <= 200, `responses of ${sizes} allocations`);
  assert.ok((await elements(tab)) < 6_000, `${await elements(tab)} elements`);
});
