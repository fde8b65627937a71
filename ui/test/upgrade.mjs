// The progress of an upgrade, and its actions. The agents of the tests cannot replace their binaries, so the
// responses about the upgrade are scripted.
import assert from "node:assert/strict";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { viewerToken } from "./cluster.mjs";
import { browserErrors, cluster, newPage } from "./fixtures.mjs";

const node = (Name, Status, fields) => ({ ID: Name, Name, Status, From: "0.5.0", Version: "0.5.0", ...fields });

test("a cluster that has had no upgrade shows none", async (t) => {
  const page = await newPage();
  t.after(() => page.context().close());
  await Promise.all([page.waitForResponse("**/v1/upgrade?*"), page.goto(`${cluster.url}/ui/servers`)]);
  await page.getByRole("region", { name: "Raft peers" }).waitFor();
  assert.equal(await page.getByRole("region", { name: "Upgrade" }).count(), 0);
  assert.deepEqual(browserErrors, []);
});

test("an upgrade is followed, rolled back and finalized", async (t) => {
  const [page, viewer] = [await newPage(), await newPage(cluster.url, await viewerToken(cluster.url))];
  t.after(() => Promise.all([page.context().close(), viewer.context().close()]));
  const upgrade = {
    Source: "https://releases.example.com/drover/0.5.1/",
    Version: "0.5.1",
    Status: "running",
    Reason: "waiting for ams-02 to become a voter",
    StartedAt: Date.now() * 1e6,
    Nodes: [
      node("ams-01", "verified", { Server: true }),
      node("ams-02", "restarting", { Server: true }),
      node("fra-01", "done", { Server: true, Version: "0.5.1" }),
      node("edge-01", "manual", { Reason: "its configuration refuses <b>upgrades</b>" }),
      node("edge-02", "pending", { Unreachable: true }),
    ],
  };
  for (const tab of [page, viewer]) await tab.route("**/v1/upgrade?*", (route) => route.fulfill({ json: upgrade }));
  const onWrite = (action, change) =>
    page.route(`**/v1/upgrade/${action}`, (route) => {
      Object.assign(upgrade, change);
      return route.fulfill({ json: {} });
    });
  await onWrite("rollback", { Rollback: true, Status: "preparing", Reason: "" });
  await onWrite("finalize", { Status: "finalized" });
  const panel = page.getByRole("region", { name: "Upgrade" });
  const shows = (text) => panel.getByText(text).first().waitFor();
  const buttons = () => panel.getByRole("button").allTextContents();
  const confirm = async (name, command) => {
    await panel.getByRole("button", { name }).click();
    await page.getByRole("dialog").getByText(command).waitFor();
    await page.getByRole("dialog").getByRole("button", { name }).click();
  };

  await page.goto(`${cluster.url}/ui/`);
  await page.getByText("1 of 5 nodes done").waitFor();
  assert.deepEqual(await auditTab(page, "upgrade-notice"), []);

  await page.getByRole("link", { name: "Show progress" }).click();
  await shows("Waiting for ams-02 to become a voter");
  await shows("Its configuration refuses <b>upgrades</b>");
  await shows("0.5.0 → 0.5.1");
  assert.deepEqual(await buttons(), ["Roll back…"]);
  assert.deepEqual(await auditTab(page, "upgrade"), []);

  Object.assign(upgrade, { Status: "failed", Reason: "ams-02 did not become ready" });
  await shows("The upgrade to 0.5.1 has failed.");
  await confirm("Roll back", "drover upgrade rollback");
  await shows("The rollback is in progress.");
  assert.deepEqual(await buttons(), []);

  Object.assign(upgrade, { Rollback: false, Status: "complete" });
  await viewer.goto(`${cluster.url}/ui/servers`);
  await viewer.getByRole("button", { name: "Finalize", disabled: true }).waitFor();
  await confirm("Finalize", "drover upgrade finalize");
  await shows("The upgrade to 0.5.1 is finalized.");
  assert.deepEqual(await buttons(), []);
  assert.deepEqual(browserErrors, []);
});
