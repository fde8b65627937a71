// Volumes: the list, snapshots, moves and failover.
import assert from "node:assert/strict";
import { test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { browserErrors, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { call, submit, viewerToken, waitUntil } from "./cluster.mjs";

const volume = () => call(cluster.url, "GET", "/v1/volume/ledger");
const dialog = () => page.getByRole("dialog");
const confirm = async (label) => {
  await dialog().getByRole("button", { name: label, exact: true }).click();
  await dialog().waitFor({ state: "hidden" });
};

const job = `job "ledger" {
  group "db" {
    volume "data" {
      source = "ledger"
    }
    task "db" {
      driver = "fake"
      volume_mount {
        volume      = "data"
        destination = "/data"
      }
    }
  }
}`;

test("volumes of all types are listed, and a job links to its volumes", async () => {
  const nodes = await call(cluster.url, "GET", "/v1/nodes");
  const NodeID = nodes.find((n) => n.Name === "ams-02").ID;
  const Policy = { Replicas: 1, ReplicationInterval: 1e9 };
  await call(cluster.url, "PUT", "/v1/volumes", { Name: "ledger", NodeID, CapacityMaxMB: 64, Policy });
  await call(cluster.url, "PUT", "/v1/volumes", { Name: "shop/uploads", NodeID, Type: "created" });
  await submit(cluster.url, job);
  await open("volumes");
  await page.getByRole("row", { name: "ledger ready pool ams-02 64 MiB 1 of 1 ledger" }).waitFor();
  await page.getByRole("row", { name: "shop/uploads ready directory" }).getByRole("link").click();
  await expectText("not enforced");
  await open("jobs/ledger@default");
  await page.getByRole("region", { name: "Volumes" }).getByRole("link", { name: "ledger" }).click();
  await expectText(/^at most \d+s of writes$/);
});

test("restoring a snapshot stops the job and starts it again", async () => {
  await page.getByRole("button", { name: "Take snapshot…" }).click();
  await dialog().getByLabel("Name").fill("monday");
  await confirm("Take snapshot");
  const row = page.getByRole("row", { name: "monday manual" }).first();
  await row.getByRole("button", { name: "Restore…" }).click();
  await dialog().getByText("The cluster stops ledger until the restore has ended.").waitFor();
  const [before] = (await volume()).Allocations;
  await confirm("Stop, restore and start");
  await waitUntil("a new allocation runs", async () =>
    (await volume()).Allocations?.some((a) => a.ID !== before.ID && a.ClientStatus === "running"),
  );
  await call(cluster.url, "DELETE", "/v1/job/ledger");
  await expectText(/^before-restore-/);
});

test("the pages of volumes are accessible, and a viewer gets no buttons", async () => {
  const tab = await newPage();
  const listed = (t) => t.getByText("ledger", { exact: true }).first().waitFor();
  const findings = [
    ...(await auditPage(tab, "volumes", "volumes", cluster.url, listed)),
    ...(await auditPage(tab, "volume", "volumes/ledger@default", cluster.url, (t) => t.getByText("monday").waitFor())),
  ];
  await tab.context().close();
  assert.deepEqual([...findings, ...browserErrors], []);

  const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
  await viewer.goto(`${cluster.url}/ui/volumes/ledger@default`);
  await viewer.getByText("monday").waitFor();
  assert.equal(await viewer.locator("main button").count(), 0);
  await viewer.context().close();
});

test("a volume moves, and a failover states its loss", async () => {
  await page.getByRole("button", { name: "Move…" }).click();
  await dialog().getByLabel("To node").selectOption({ label: "fra-01" });
  await confirm("Move");
  await expectText(/The last move, from ams-02 to fra-01, ended/);
  await waitUntil("a replica is ready", async () => (await volume()).Replication.Verified > 0);
  await cluster.send("stop fra-01");
  try {
    await page.getByRole("button", { name: "Fail over…" }).click({ timeout: 60_000 });
    await dialog().getByLabel("To node").selectOption({ index: 1 });
    await dialog()
      .getByText(/Replication is asynchronous. A failover loses at most \w+ of writes/)
      .waitFor();
    await confirm("Fail over");
    await expectText(/Failed over from fra-01 to ams-0\d .* At most \d+ s of writes were lost/);
  } finally {
    await cluster.send("start fra-01");
  }
  await waitUntil("all nodes are ready", async () =>
    // The request fails while the servers elect a leader.
    (await call(cluster.url, "GET", "/v1/nodes").catch(() => null))?.every((n) => n.Status === "ready"),
  );
});

test("deleting a volume requires its name", async () => {
  await page.locator(".title").getByRole("button", { name: "Delete…" }).click();
  await dialog().getByText("Its data is kept for seven days").waitFor();
  assert.ok(await dialog().getByRole("button", { name: "Delete", exact: true }).isDisabled());
  await dialog().getByLabel("Type the volume's name").fill("ledger");
  await confirm("Delete");
  await expectText(/^1 volume$/);
  await call(cluster.url, "DELETE", "/v1/volume/shop%2Fuploads");
  await call(cluster.url, "DELETE", "/v1/job/ledger?purge=true");
});

test("a pool volume is created, grows, and does not shrink", async () => {
  const pool = async () => (await call(cluster.url, "GET", "/v1/volume/orders")).Pool;
  await page.getByRole("button", { name: "Create volume…" }).click();
  await dialog().getByLabel("Name").fill("orders");
  await dialog().getByLabel("Capacity").fill("32 MiB");
  assert.deepEqual(await auditPage(page, "volume-create", null), []);
  await confirm("Create");
  await page.getByRole("button", { name: "Settings…" }).click();
  await dialog().getByLabel("Capacity").fill("16MiB");
  await dialog().getByText("A volume cannot shrink. Enter at least 32MiB.").waitFor();
  await dialog().getByLabel("Capacity").fill("64MiB");
  await dialog().getByLabel("Replicas").fill("1");
  await confirm("Save");
  const { CapacityMB, Policy } = await pool();
  assert.deepEqual([CapacityMB, Policy.Replicas], [64, 1]);
  await open("");
  await call(cluster.url, "DELETE", "/v1/volume/orders");
});
