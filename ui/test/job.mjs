// The job page: versions, scaling and deployments.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, open, page, expectText } from "./fixtures.mjs";
import { call, runJob, submit, waitUntil } from "./cluster.mjs";
import { viewports } from "./screenshots.mjs";

const dialog = () => page.locator("dialog[open]");
const press = (name) => dialog().getByRole("button", { name, exact: true }).click();

const update = {
  MaxParallel: 2,
  MinHealthyTime: 0,
  HealthCheck: "task_states",
  HealthyDeadline: 60e9,
  ProgressDeadline: 120e9,
};

/** Registers a version and waits until its deployment succeeds. */
async function deploy(id, options) {
  const { Version } = await runJob(cluster.url, id, options);
  await waitUntil(`version ${Version} of ${id} runs`, async () => {
    const [newest] = await call(cluster.url, "GET", `/v1/job/${id}/deployments`);
    return newest?.JobVersion === Version && newest.Status === "successful";
  });
}

test("versions show their changes, and can be reverted after a preview", async () => {
  await deploy("reverted", { memory: 64, update });
  await deploy("reverted", { memory: 96, update });
  await open("jobs/reverted@default");
  await expectText("memory", ".releases .diff");
  await page.locator(".releases summary").last().click();
  await page.locator(".releases").getByRole("button", { name: "Roll back…" }).click();
  await expectText("64 MiB", "dialog[open] ins");
  await expectText("drover job revert reverted 0", "dialog[open]");
  await press("Roll back");
  await expectText("reverted to version 0", ".releases");
});

test("a group is scaled after a preview of the placements", async () => {
  await runJob(cluster.url, "scaled", {});
  await open("jobs/scaled@default");
  await page.getByRole("button", { name: "Scale…" }).click();
  await dialog().getByRole("spinbutton").fill("3");
  await expectText("2 allocations will be placed.", "dialog[open]");
  await press("Scale");
  await expectText("3 of 3", "section[aria-label='Task groups']");
});

test("a deployment shows its progress, waits for its canaries to be promoted, and completes", async () => {
  const withCanary = { ...update, Canary: 1 };
  await deploy("rolling", { count: 2, update: withCanary });
  await runJob(cluster.url, "rolling", { count: 2, update: withCanary, script: { stdout: "version 1" } });
  await open("jobs/rolling@default");
  await expectText("The canaries are healthy and are waiting for promotion.");
  await expectText("version 1", "section[aria-label='Deployment']");

  await page.setViewportSize(viewports[390]);
  const { width } = await page.locator("section[aria-label='Deployment'] td").first().boundingBox();
  await page.setViewportSize(viewports[1440]);
  assert.ok(width > 100, `a phone has ${width} px for the group's name`);

  await page.getByRole("button", { name: "Pause…" }).click();
  await press("Pause");
  await expectText("version 1, paused");
  await page.getByRole("button", { name: "Resume…" }).click();
  await press("Resume");
  await page.getByRole("button", { name: "Promote…" }).click();
  await expectText("drover deployment promote rolling", "dialog[open]");
  await press("Promote");
  await page.locator("section[aria-label='Deployment']").waitFor({ state: "detached" });
  const allocs = await call(cluster.url, "GET", "/v1/job/rolling/allocations");
  assert.equal(allocs.filter((a) => a.JobVersion === 1 && a.ClientStatus === "running").length, 2);
});

test("a job whose check fails is not ready, and its allocation's page has the reason", async () => {
  await open("jobs/invoices@default");
  await expectText("0 of 1", "section[aria-label='Task groups']");
  await expectText("not ready", "section[aria-label=Allocations]");
  await page.getByRole("link", { name: "invoices[0]" }).first().click();
  await expectText(/Not ready: its check "alive" is critical/);
});

test("a check's default name is displayed with its type and service", async () => {
  await submit(
    cluster.url,
    `job "unnamed" {
  group "g" {
    network {
      port "http" {}
    }
    service {
      name = "api"
      port = "http"
      check {
        type     = "http"
        path     = "/"
        interval = "2s"
        timeout  = "1s"
      }
    }
    task "t" {
      driver = "fake"
    }
  }
}`,
  );
  const alloc = await waitUntil(
    "it is placed",
    async () => (await call(cluster.url, "GET", "/v1/job/unnamed/allocations"))[0],
  );
  await open(`allocations/${alloc.ID}`);
  await expectText("HTTP check of service api", ".checks");
  await expectText(/Not ready: .*check of service api/);
  await call(cluster.url, "DELETE", "/v1/job/unnamed?purge=true");
});

test("allocations that still have an old value of a variable are listed", async () => {
  const put = (password) => call(cluster.url, "PUT", "/v1/var/rotated/db", { Items: { password } });
  await put("old");
  // The first allocation to restart must stay ready for minutes before the second one follows.
  await submit(
    cluster.url,
    `job "rotated" {
    group "g" {
      count = 2
      update { min_healthy_time = "4m" }
      task "t" {
        driver = "fake"
        template {
          destination = "secrets/db"
          splay       = "0s"
          data        = "{{ with nomadVar \\"rotated/db\\" }}{{ .password }}{{ end }}"
        }
      }
    }
  }`,
  );
  await waitUntil(
    "both are ready",
    async () => (await call(cluster.url, "GET", "/v1/job/rotated/summary")).Summary.g.Ready === 2,
  );
  await put("new");
  await open("jobs/rotated@default");
  const stale = "section[aria-label='Stale variables']";
  await expectText("in 1 allocation", stale);
  await page.locator(stale).getByRole("link").click();
  await expectText("This allocation is still using an old value of rotated/db.");
  await call(cluster.url, "DELETE", "/v1/job/rotated?purge=true");
  await call(cluster.url, "DELETE", "/v1/var/rotated/db");
});
