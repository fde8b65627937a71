// The Releases tab of an application: its history, rollbacks with and without data, and Git.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { startApplications } from "./applications-data.mjs";
import { auditTab } from "./audit.mjs";
import { call, runJob, waitUntil } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";
import { viewports } from "./screenshots.mjs";

describe("releases", () => {
  let cluster, page;
  before(async () => {
    cluster = await startApplications(["shop", "blog", "docs", "wiki"], { names: ["ams-01"] });
    page = await newPage(cluster.url, cluster.developer);
  });
  after(async () => {
    await page?.context().close();
    await cluster?.close();
  });

  const open = (name, tab = page) => tab.goto(`${cluster.url}/ui/applications/${name}@shop/releases`);
  const get = (path) => call(cluster.url, "GET", `/v1/${path}?namespace=shop`);
  const region = (name) => page.getByRole("region", { name, exact: true });
  const button = (parent, name) => parent.getByRole("button", { name, exact: true });
  const dialog = () => page.locator("dialog[open]");
  const release = (name) =>
    page.locator(".releases > li").filter({ has: page.getByRole("heading", { name, exact: true }) });
  const confirm = async (name) => {
    await button(dialog(), name).click();
    await dialog().waitFor({ state: "hidden" });
  };
  const internals = /drover[A-Z]|nomadVar|env-file\/|not-for-pages/;

  test("each release lists its changes in the user's terms", async () => {
    await open("shop");
    await release("v2").getByText("Current").waitFor();
    const text = await release("v2").innerText();
    for (const part of [/by .*ci/, /web and worker: image/, /shop:2\.4\.0/, /shop:2\.4\.1/, /SESSION_KEY changed/, /replicas/]) {
      assert.match(text, part);
    }
    assert.doesNotMatch(await region("Releases").innerText(), internals);
    assert.equal(await release("v2").getByRole("button").count(), 0);
    assert.deepEqual(await auditTab(page, "releases"), []);
  });

  test("a rollback with data shows what is lost, and then its result", async () => {
    await button(release("v1"), "Roll back with data…").click();
    await dialog().getByText(/^Volume shop.data returns to its contents of/).waitFor();
    await dialog().getByText("Down during the restore: shop").waitFor();
    await dialog().getByText("drover stack revert --data --namespace shop --to 1 shop").waitFor();
    assert.doesNotMatch(await dialog().innerText(), internals);
    assert.deepEqual(await auditTab(page, "rollback"), []);

    await page.setViewportSize({ width: 390, height: 500 });
    await dialog().locator(".empty").evaluate((e) => e.scrollTo(0, 0));
    const [box, frame] = [await button(dialog(), "Cancel").boundingBox(), await dialog().boundingBox()];
    assert.ok(box.y + box.height <= Math.min(500, frame.y + frame.height), "the buttons are in view");
    await page.setViewportSize(viewports[1440]);

    await confirm("Roll back with data");
    await region("Releases").getByText(/^Restored shop.data\./).waitFor();
    await release("v3").getByText("Reverted to version 1").waitFor();
  });

  test("a canceled restore is not a success", async () => {
    const isRestore = (url) => url.pathname.startsWith("/v1/volume-restore/");
    const json = { Phase: "canceled", Problem: "the pool is full", Volumes: [{ Name: "data" }] };
    await page.route(isRestore, (r) => r.fulfill({ json }));
    await region("Releases").getByText(/canceled: the pool is full\. No volume has changed/).waitFor();
    assert.equal(await page.getByText(/^Restored/).count(), 0);
    await page.unroute(isRestore);
  });

  test("a plain rollback keeps the data, and is refused if the application has changed since its preview", async () => {
    await open("blog");
    await button(release("v0"), "Roll back…").click();
    await dialog().getByText("The data in volumes stays as it is.").waitFor();
    await dialog().getByText("blog is unavailable while it is replaced.").waitFor();
    assert.equal(await dialog().getByLabel("Also restore the data").isChecked(), false);

    await cluster.workspace.drover("job scale blog 0 --namespace shop --detach");
    await button(dialog(), "Roll back").click();
    await dialog().getByText("has changed since this preview").waitFor();
    await confirm("Cancel");

    await cluster.workspace.drover("job scale blog auto --namespace shop --detach");
    await open("blog");
    await button(release("v0"), "Roll back…").click();
    await confirm("Roll back");
    await release("v4").getByText("Reverted to version 0").waitFor();
    await assert.rejects(get("volume-restore/blog-data"), /no restore/);
  });

  test("a failed release shows why, and that it was rolled back", async () => {
    // Until then, the version to return to is the one that was scaled.
    await waitUntil("v4 is deployed", async () => (await get("job/blog/deployment")).Status === "successful", 60_000);
    await cluster.workspace.drover("deploy registry.example.com/acme/payments:1 --name blog --namespace shop --detach");
    await release("v5").getByText("Failed and rolled back").waitFor();
    await release("v5").locator("p.failed").waitFor();
    await button(release("v5"), "Roll back…").click();
    await dialog().getByText("Version 5 failed when it was deployed").waitFor();
    await confirm("Cancel");
  });

  test("the older release is the current one until a newer one replaces it", async () => {
    const run = (version) =>
      runJob(cluster.url, "notes", { namespace: "shop", script: { stdout: version }, update: { Canary: 1 } });
    await run("first");
    await waitUntil("v0 is deployed", async () => (await get("job/notes/deployment"))?.Status === "successful", 60_000);
    await run("second");
    await open("notes");
    await page.getByRole("link", { name: /^v1 (has not replaced it|is being deployed)$/ }).waitFor();
    await page.getByText("Release v0").waitFor();
    await release("v0").getByText("Current").waitFor();
  });

  test("the running commit follows a rollback, until a sync undoes it", async () => {
    const [second, first] = (await get("stack/docs")).Versions.map((v) => v.Commit.slice(0, 7));
    const running = (commit) => region("Git").locator("dl > div").first().getByText(commit).waitFor();
    await open("docs");
    await running(second);
    await button(release("v0"), "Roll back…").click();
    await dialog().getByText("so that no commit undoes the revert").waitFor();
    await confirm("Roll back");
    await running(first);
    await release("v2").getByText(`commit ${first}`).waitFor();
    assert.deepEqual(await auditTab(page, "releases-git"), []);

    assert.equal((await get("stack/docs/source")).Paused, "revert");
    await region("Git").getByText(/^Paused by a rollback/).waitFor();
    await button(page, "Resume…").click();
    await confirm("Resume");
    await button(page, "Pause…").click();
    await confirm("Pause");
    assert.equal((await get("stack/docs/source")).Paused, "user");
    await button(page, "Resume…").click();
    await confirm("Resume");
    await button(page, "Sync now…").click();
    await dialog().getByText("It undoes rollbacks").waitFor();
    assert.deepEqual(await auditTab(page, "releases-sync"), []);
    await confirm("Sync now");
    await running((await get("stack/docs/source")).LastRun.Commit.slice(0, 7));
  });

  test("a stack is not rolled back past a change that its preview lacks", async () => {
    await button(release("v2"), "Roll back…").click();
    await dialog().getByRole("heading", { name: "Changes" }).waitFor();
    await cluster.workspace.drover("job scale docs 2 --namespace shop --detach");
    await button(dialog(), "Roll back").click();
    await dialog().getByText("has changed since this preview").waitFor();
    await confirm("Cancel");
    assert.equal(await release("After v3").count(), 0, "scaling is not a release");
  });

  test("no commit is named after a change outside Git", async () => {
    const { JobModifyIndex } = await get("job/docs");
    const change = { Group: "web", AddHost: "help.example.com", Like: "docs.example.com", JobModifyIndex };
    await call(cluster.url, "PUT", "/v1/jobs/setting/docs?namespace=shop", change);
    await region("Git").getByText("Changed outside Git").waitFor();
    assert.doesNotMatch(await page.locator(".app-facts").innerText(), /Commit/);
  });

  test("a source whose first commit was rejected shows why, also when it is synced again", async () => {
    await open("wiki");
    await region("Git").getByText(/^Rejected/).waitFor();
    await page.getByText("No releases yet").waitFor();
    assert.deepEqual(await auditTab(page, "releases-rejected"), []);
    await button(page, "Sync now…").click();
    await button(dialog(), "Sync now").click();
    await dialog().getByText(/was not applied: .*cannot be converted/).waitFor();
  });

  test("a viewer can change nothing", async () => {
    const viewer = await newPage(cluster.url, cluster.viewer);
    await open("docs", viewer);
    await button(viewer, /^Sync now… requires submit-job/).waitFor();
    await button(viewer, /^Roll back… requires submit-job/).first().waitFor();
    await viewer.context().close();
    assert.deepEqual(browserErrors, []);
  });
});
