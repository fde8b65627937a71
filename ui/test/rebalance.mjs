// Rebalancing from the page of the nodes, and the progress of a restart.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { browserErrors, cluster, newPage } from "./fixtures.mjs";
import { call, submit, viewerToken, waitUntil } from "./cluster.mjs";

const path = "clients?namespace=moving";
const get = (path) => call(cluster.url, "GET", `${path}?namespace=moving`);

const source = (name, group) => `job "${name}" {
  namespace = "moving"
  group "app" {
    ${group}
    update { min_healthy_time = "1s" }
    migrate { min_healthy_time = "6s" }
    task "server" {
      driver = "fake"
      resources {
        cpu    = 20
        memory = 32
      }
    }
  }
}`;

async function nodesOf(job) {
  const allocs = await get(`/v1/job/${job}/allocations`);
  return new Set(allocs.filter((a) => a.ClientStatus === "running").map((a) => a.NodeID)).size;
}

async function openPreview(tab) {
  await tab.getByRole("button", { name: "Rebalance…" }).click();
  const dialog = tab.locator("dialog[open]");
  await dialog.getByText("better placed on another node").waitFor();
  return { dialog, confirm: dialog.getByRole("button", { name: "Rebalance", exact: true }) };
}

describe("rebalancing", () => {
  // Place two jobs on one node.
  before(async () => {
    browserErrors.splice(0);
    const [, ...others] = await call(cluster.url, "GET", "/v1/nodes");
    const setOthers = (Eligibility) =>
      Promise.all(others.map((n) => call(cluster.url, "PUT", `/v1/node/${n.ID}/eligibility`, { Eligibility })));
    await setOthers("ineligible");
    await submit(cluster.url, source("crowded", "count = 3"));
    await submit(cluster.url, source("db", "ephemeral_disk { sticky = true }"));
    await waitUntil("both run", async () => (await get("/v1/allocations")).filter((a) => a.Healthy).length === 4);
    await setOthers("eligible");
    await waitUntil("moves are planned", async () => (await get("/v1/rebalance")).Moves.length === 2);
  });

  after(async () => {
    for (const job of ["crowded", "db"]) {
      await call(cluster.url, "DELETE", `/v1/job/${job}?namespace=moving&purge=true`);
    }
    assert.deepEqual(browserErrors, []);
  });

  test("a viewer sees the moves and the groups that stay, but cannot confirm", async () => {
    const tab = await newPage(cluster.url, await viewerToken(cluster.url));
    assert.deepEqual(await auditPage(tab, "rebalance", path, cluster.url, openPreview), []);
    const dialog = tab.locator("dialog[open]");
    assert.equal(await dialog.getByText("fewer replicas share a node").count(), 2);
    assert.match(await dialog.getByLabel("Groups that stay").innerText(), /db\.app \(moving\)\s+it has local data/);
    await dialog.getByText("requires alloc-lifecycle in namespace moving").waitFor();
    assert.ok(await dialog.getByRole("button", { name: "Rebalance", exact: true }).isDisabled());
    await tab.context().close();
  });

  test("a restart shows its progress on the job's page", async () => {
    const tab = await newPage();
    await tab.goto(`${cluster.url}/ui/jobs/db@moving`);
    await tab.getByLabel("More actions").click();
    await tab.getByRole("button", { name: "Restart…" }).click();
    await tab.locator("dialog[open]").getByRole("button", { name: "Restart", exact: true }).click();
    await tab.getByText("Restarted 1 of 1 allocation.").waitFor();
    await tab.getByRole("button", { name: "Dismiss" }).click();
    await tab.getByText("Restart of db").waitFor({ state: "detached" });
    await tab.context().close();
  });

  test("the remaining moves can be cancelled, and reloading the page cancels nothing", async () => {
    const tab = await newPage();
    await tab.goto(`${cluster.url}/ui/${path}`);
    const { dialog, confirm } = await openPreview(tab);
    await dialog.getByText("drover rebalance --namespace moving").waitFor();
    await confirm.click();
    await tab.getByText(/crowded\.app\[\d\] is moving from/).waitFor();
    await tab.getByRole("button", { name: "Cancel remaining moves" }).click();
    await tab.getByText("Moved 1 of 2 allocations. The other moves were cancelled.").waitFor();
    assert.equal(await nodesOf("crowded"), 2);

    await openPreview(tab);
    await confirm.click();
    await tab.getByText("Moved 0 of 1 allocation.").waitFor();
    await tab.reload();
    await tab.getByText("Moved 1 of 1 allocation.").waitFor();
    await tab.getByText(/crowded\.app\[\d\] moved from \S+ to \S+\./).waitFor();
    assert.equal(await nodesOf("crowded"), 3);
    await tab.getByRole("button", { name: "Dismiss" }).waitFor();
    assert.deepEqual(await auditPage(tab, "rebalanced", null), []);

    await openPreview(tab);
    await dialog.getByText("No allocation would be better placed").waitFor();
    assert.ok(await confirm.isDisabled());
    await tab.context().close();
  });
});
