// Namespaces with quotas, tokens, invitations and the audit log, and the navigation that leads to them.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, runJob, viewerToken, waitUntil } from "./cluster.mjs";
import { browserErrors, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { viewports } from "./screenshots.mjs";

const dialog = () => page.getByRole("dialog");
const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
const confirm = async (name) => {
  await press(name, dialog());
  await dialog().waitFor({ state: "hidden" });
};
const audit = async (name) => assert.deepEqual(await auditTab(page, name), []);
const get = (path) => call(cluster.url, "GET", path);
const withToken = (token, path, init) => fetch(cluster.url + path, { ...init, headers: { "X-Drover-Token": token } });

test("every page of the navigation can be reached on a phone", async () => {
  const phone = await newPage();
  await phone.setViewportSize(viewports[390]);
  await phone.goto(`${cluster.url}/ui/`);
  const menu = phone.getByRole("navigation", { name: "Main" });
  await press("More", phone);
  await menu.getByRole("link", { name: "Audit log" }).waitFor();
  const links = await menu.getByRole("link").all();
  assert.ok(links.length >= 14, `${links.length} links`);
  for (const link of links.slice(1)) {
    const name = /^\D+/.exec(await link.textContent())[0];
    await link.click();
    await phone.getByRole("heading", { name, level: 1 }).waitFor();
    await press("More", phone);
  }
  assert.deepEqual(await auditTab(phone, "menu"), []);
  await phone.context().close();
});

test("a restricted namespace is created with a quota, and keeps its other settings when edited", async () => {
  const description = "<img src=x> Shop team";
  await open("namespaces");
  await press("Create namespace…");
  await dialog().getByLabel("Name", { exact: true }).fill("team-a");
  await dialog().getByLabel("Description").fill(description);
  await dialog().getByLabel("Restricted").check();
  await audit("namespace-create");
  await confirm("Create");
  await expectText("0 MiB of 4.0 GiB");
  await expectText(description, ".title");
  const created = await get("/v1/namespace/team-a");
  assert.deepEqual(created.Capabilities, {
    EnabledTaskDrivers: ["docker"],
    EnabledNetworkModes: ["bridge", "none"],
    StaticPorts: [],
    MaxPriority: 50,
    DisableHostAccess: true,
  });

  await press("Edit…");
  await dialog().getByLabel("Host names").fill("*.team-a.example.com");
  await confirm("Save");
  await expectText("*.team-a.example.com");
  const edited = await get("/v1/namespace/team-a");
  assert.deepEqual([edited.Capabilities, edited.Quota], [created.Capabilities, "team-a"]);

  await press("Edit…");
  await dialog().getByLabel("Restricted").uncheck();
  await dialog().getByText("can then run programs as root on the nodes").waitFor();
  await confirm("Save");
  await expectText("each node decides");
});

test("a quota's limits are changed, and a full quota is marked", async () => {
  await press("Set limits…");
  await dialog().getByLabel("Allocations").fill("2");
  await dialog().getByLabel("CPU in MHz").fill("");
  await dialog().getByLabel("Volumes in MiB").fill("0");
  await confirm("Save");
  assert.deepEqual((await get("/v1/quota/team-a")).Limits[0].RegionLimit, {
    Allocations: 2,
    MemoryMB: 4096,
    DiskMB: 10240,
    Storage: { HostVolumesMB: -1, VariablesMB: 10 },
  });
  await runJob(cluster.url, "filler", { namespace: "team-a", count: 2 });
  await expectText("2 of 2, full");
  await audit("namespace");
  await open("namespaces");
  await expectText("Allocations: 2 of 2, full");
  await audit("namespaces");
});

let secret;

test("a token is shown once, has its policy, and is denied other actions", async () => {
  await open("tokens");
  await press("Create token…");
  await dialog().getByLabel("Name", { exact: true }).fill("pipeline <i>");
  assert.equal(await dialog().getByLabel("Policy").inputValue(), "ci");
  await dialog().getByLabel("Policy").selectOption("deployer");
  await dialog().getByLabel("In namespace").selectOption("team-a");
  await dialog().getByLabel("Host access").check();
  await dialog().getByText("--policy deployer@team-a --policy host-access@team-a").waitFor();
  await dialog().getByLabel("Host access").uncheck();
  await dialog().getByText("--name 'pipeline <i>' --policy deployer@team-a --ttl 720h").waitFor();
  await press("Create token", dialog());
  secret = await page.locator(".copyable code").first().textContent();
  await dialog().getByText("export DROVER_NAMESPACE=team-a").waitFor();
  await audit("token-created");
  await confirm("Done");
  await page.getByRole("row", { name: /^pipeline <i> .*deployer@team-a .* in 30 d/ }).waitFor();
  assert.ok(!(await page.content()).includes(secret));
  assert.equal((await withToken(secret, "/v1/job/filler?namespace=team-a")).status, 200);
  assert.equal((await withToken(secret, "/v1/job/web", { method: "DELETE" })).status, 403);
});

test("a user of one namespace gets its pages without errors, and deploys there", async () => {
  const user = await newPage(cluster.url, secret);
  for (const [path, text] of [
    ["ingress", "No routes yet"],
    ["namespaces", "Allocations: 2 of 2"],
    ["images", "Listing images requires image:read"],
    ["audit", "Reading the audit log requires operator:read"],
    ["tokens", "Listing invitations requires operator:read"],
    ["deploy", "in namespace team-a"],
  ]) {
    await user.goto(`${cluster.url}/ui/${path}`);
    await user.getByText(text).waitFor();
  }
  assert.equal(await user.getByRole("link", { name: "Audit log" }).count(), 0);
  await user.context().close();
  assert.deepEqual(browserErrors, []);
});

test("a registry login is tried, listed and removed", async (t) => {
  const registry = createServer((request, response) => {
    const accepted = request.headers.authorization === `Basic ${btoa("ci:sesame")}`;
    response.writeHead(accepted ? 200 : 401, { "WWW-Authenticate": 'Basic realm="r"', Connection: "close" }).end();
  });
  await new Promise((listening) => registry.listen(0, "127.0.0.1", listening));
  t.after(() => registry.close());
  const host = `127.0.0.1:${registry.address().port}`;

  await open("images");
  await press("Add registry login…");
  await dialog().getByLabel("Registry", { exact: true }).fill(host);
  await dialog().getByLabel("User name").fill("ci");
  await dialog().getByLabel("Password or token").fill("sesame");
  await confirm("Log in");
  await page.getByRole("row", { name: host }).waitFor();
  await audit("registry-logins");

  await press("Remove…");
  await confirm("Remove");
  await expectText("A namespace needs a login");
  await open("tokens");
});

test("an invitation is listed until it is revoked, and so is a token", async () => {
  await press("Invite a user…");
  await dialog().getByLabel("Name", { exact: true }).fill("alice");
  await page.keyboard.press("Enter");
  assert.match(await page.locator(".copyable code").last().textContent(), /^drover login 127\.0\.0\.1:\d+ --token dj1-\S+$/);
  await confirm("Done");
  await expectText("alice (developer)");
  await audit("tokens");
  for (const name of ["alice (developer)", "pipeline <i>"]) {
    const row = page.getByRole("row", { name });
    await press("Revoke…", row);
    await confirm("Revoke");
    await row.waitFor({ state: "detached" });
  }
  assert.equal((await withToken(secret, "/v1/job/filler?namespace=team-a")).status, 403);
});

test("the audit log names the actor of a change and of a denied action", async () => {
  await open("audit");
  await page.getByRole("row", { name: /admin .*Register job job team-a\/filler/ }).waitFor();
  await audit("audit");
  await page.getByLabel("Actor").fill("pipeline");
  await page.getByLabel("Denied only").check();
  await page.reload();
  await page.getByRole("row", { name: /pipeline <i>.* denied .*submit-job/i }).waitFor();
  assert.equal(await page.locator("tbody tr").count(), 1);
});

test("a viewer is offered no change on these pages", async () => {
  const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
  for (const [path, text] of [
    ["namespaces", "Allocations: 2 of 2"],
    ["namespaces/team-a", "2 of 2, full"],
    ["tokens", "unlimited"],
    ["images", "No imported images"],
    ["volumes", /No volumes yet|\d volume/],
    ["deploy", "Deploying requires submit-job"],
  ]) {
    await viewer.goto(`${cluster.url}/ui/${path}`);
    await viewer.locator("main").getByText(text).first().waitFor();
    await viewer.getByText("Logged in as viewer").waitFor();
    assert.deepEqual(await viewer.locator("main button:not(th button)").allTextContents(), [], path);
  }
  await viewer.context().close();
  assert.deepEqual(browserErrors, []);
});

test("a quota is removed, and a namespace is deleted once it has no jobs", async () => {
  await open("namespaces/team-a");
  await press("Remove quota…");
  await confirm("Remove quota");
  await expectText("Without a quota");
  assert.deepEqual(await get("/v1/quotas"), []);
  await press("Delete…");
  await dialog().getByText("The namespace has 1 job.").waitFor();
  await call(cluster.url, "DELETE", "/v1/job/filler?namespace=team-a&purge=true");
  await waitUntil("the job is purged", async () => (await get("/v1/jobs?namespace=team-a")).length === 0);
  await confirm("Delete");
  await page.getByRole("link", { name: "office" }).waitFor();
  assert.ok(!(await get("/v1/namespaces")).some((n) => n.Name === "team-a"));
  browserErrors.splice(0, Infinity, ...browserErrors.filter((e) => !/status of 404/.test(e))); // a last poll of its page
});
