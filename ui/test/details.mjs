// A job's charts and URL, and how lost allocations, failures, snapshots and audited actions are shown.
import assert from "node:assert/strict";
import { test } from "node:test";
import { call, runJob } from "./cluster.mjs";
import { cluster, expectText, open, page } from "./fixtures.mjs";
import { importSource } from "./source.mjs";

test("the job list links to a job's URL, and its page charts usage against the reservation", async () => {
  await runJob(cluster.url, "charted", { count: 2, namespace: "office" });
  await open("jobs?search=web");
  const link = page.getByRole("link", { name: "shop.example.com" });
  assert.equal(await link.getAttribute("href"), "http://shop.example.com");
  await open("jobs/charted@office");
  await page.getByRole("img", { name: /^Memory: 64 MiB now, .* of 128 MiB reserved/ }).waitFor({ timeout: 60_000 });
  assert.doesNotMatch(await page.locator("header.top").innerText(), /global/);

  const size = page.viewportSize();
  await page.setViewportSize({ ...size, width: 1280 });
  const status = await page.getByRole("cell", { name: "running" }).last().boundingBox();
  await page.setViewportSize(size);
  assert.ok(status.width > 100, `the status column is ${status.width} px wide on a laptop`);
});

test("a token that can only list jobs gets neither their routes nor their usage", async () => {
  const rules = 'namespace "default" { capabilities = ["list-jobs"] }';
  await call(cluster.url, "PUT", "/v1/acl/policy/lister", { Name: "lister", Rules: rules });
  const { SecretID } = await call(cluster.url, "PUT", "/v1/acl/token", { Name: "lister", Policies: ["lister"] });
  const get = (path) => fetch(cluster.url + path, { headers: { "X-Drover-Token": SecretID } });
  const [web] = await (await get("/v1/jobs?prefix=web&details=true")).json();
  assert.deepEqual([web.ID, web.Routes], ["web", undefined]);
  assert.equal((await get("/v1/job/web/usage")).status, 403);
});

test("short IDs work in URLs, and a lost allocation has no running task and one replacement", async () => {
  const all = await call(cluster.url, "GET", "/v1/job/charted/allocations?namespace=office");
  const [a, other] = all.filter((a) => a.ClientStatus === "running");
  await open(`clients/${a.NodeID.slice(0, 8)}`);
  await expectText(a.NodeName, "h1");

  const json = await call(cluster.url, "GET", `/v1/allocation/${a.ID}`);
  Object.assign(json, { ClientStatus: "lost", DesiredStatus: "stop", NextAllocation: crypto.randomUUID() });
  json.DesiredDescription = `replaced by ${other.ID} while its node was lost`;
  json.TaskStates.server.StartedAt = (Date.now() - 90 * 60_000) * 1e6;
  await page.route(`**/v1/allocation/${a.ID}?*`, (route) => route.fulfill({ json }));
  await open(`allocations/${a.ID.slice(0, 8)}`);
  await expectText("unknown, last seen running");
  await page.getByText(other.ID.slice(0, 8)).waitFor();
  assert.equal(await page.getByText(json.NextAllocation.slice(0, 8)).count(), 0);
  assert.ok(await page.getByRole("cell", { name: /^9\d min/ }).evaluate((td) => td.scrollWidth <= td.clientWidth));
  await page.unrouteAll();
  await call(cluster.url, "DELETE", "/v1/job/charted?namespace=office");
});

test("the servers page shows each server's snapshot schedule", async () => {
  await open("servers");
  await expectText("singletons stop");
  await expectText("of at most 24 in");

  const Files = [{ Time: (Date.now() - 3 * 3600e3) * 1e6, Confirmed: 0, Bytes: 2048 }];
  const json = { Interval: 3600e9, Retain: 24, Directory: "/backup", Files, LastError: "no space left on device" };
  await page.route("**/v1/operator/snapshots?*", (route) => route.fulfill({ json }));
  await page.reload();
  await expectText("Has the state of 3 h ago, 2 KiB");
  await expectText("No space left on device");
  await page.unrouteAll();
});

test("a check that fails only while its task starts is not the last failure", async () => {
  const { findLastFailure } = await importSource("jobs/lastfailure.ts");
  const failureAt = (bySecond) => {
    const Events = Object.entries(bySecond).map(([s, Type]) => ({ Time: s * 1e9, Type }));
    return findLastFailure([{ TaskStates: { db: { Events } } }])?.event.Time;
  };
  assert.equal(failureAt({ 1: "Started", 2: "Check Failing", 90: "Check Passing" }), undefined);
  assert.equal(failureAt({ 1: "Started", 2: "Check Failing" }), 2e9);
  assert.equal(failureAt({ 1: "Started", 500: "Check Failing", 510: "Check Passing" }), 500e9);
});

test("the audit log names commands and routes alike", async () => {
  const { formatAction } = await importSource("auditaction.ts");
  assert.equal(
    ["PutVariable", "variable.read", "PutACLPolicy", "acl.policy.put", "alloc.exec"].map(formatAction).join(", "),
    "Put variable, Read variable, Put ACL policy, Put ACL policy, Exec in alloc",
  );
});
