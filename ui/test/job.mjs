// One job: its versions, its size, and how a new version takes over.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, open, page, see } from "./fixtures.mjs";
import { call, run, submit, until } from "./cluster.mjs";

const dialog = () => page.locator("dialog[open]");
const press = (name) => dialog().getByRole("button", { name, exact: true }).click();

const update = { MaxParallel: 2, MinHealthyTime: 0, HealthCheck: "task_states", HealthyDeadline: 60e9, ProgressDeadline: 120e9 };

/** Registers a version and waits until it has taken over. */
async function rollOut(id, options) {
  const { Version } = await run(herd.url, id, options);
  await until(`version ${Version} of ${id} runs`, async () => {
    const [newest] = await call(herd.url, "GET", `/v1/job/${id}/deployments`);
    return newest?.JobVersion === Version && newest.Status === "successful";
  });
}

test("versions say what changed in them; one click leads back, after a look at what that does", async () => {
  await rollOut("reverted", { memory: 64, update });
  await rollOut("reverted", { memory: 96, update });
  await open("jobs/reverted@default");
  await page.locator(".versions summary").first().click();
  await see("group.reverted.task.server.resources.memory", ".versions");
  await page.locator(".versions summary").last().click();
  await page.getByRole("button", { name: "Revert…" }).click();
  await see("1 allocation is replaced.", "dialog[open]");
  await see("drover job revert reverted 0", "dialog[open]");
  await press("Revert");
  await see("reverted to version 0", ".versions");
});

test("a group is scaled after a look at where it goes", async () => {
  await run(herd.url, "scaled", {});
  await open("jobs/scaled@default");
  await page.getByRole("button", { name: "Scale…" }).click();
  await dialog().getByRole("spinbutton").fill("3");
  await see("2 allocations are placed.", "dialog[open]");
  await press("Scale");
  await see("3 of 3", "section[aria-label=Groups]");
});

test("a roll-out shows its progress, waits for its canaries to be promoted, and ends", async () => {
  const careful = { ...update, Canary: 1 };
  await rollOut("rolling", { count: 2, update: careful });
  await run(herd.url, "rolling", { count: 2, update: careful, memory: 96 });
  await open("jobs/rolling@default");
  await see("The canaries are healthy and wait for you.");
  await see("of version 1", "section[aria-label='Roll-out']");
  await page.getByRole("button", { name: "Pause…" }).click();
  await press("Pause");
  await see("of version 1, paused");
  await page.getByRole("button", { name: "Resume…" }).click();
  await press("Resume");
  await page.getByRole("button", { name: "Promote…" }).click();
  await see("drover deployment promote rolling", "dialog[open]");
  await press("Promote");
  await page.locator("section[aria-label='Roll-out']").waitFor({ state: "detached" });
  const allocs = await call(herd.url, "GET", "/v1/job/rolling/allocations");
  assert.equal(allocs.filter((a) => a.JobVersion === 1 && a.ClientStatus === "running").length, 2);
});

test("a job whose check fails is not ready, and its allocation's page has the reason", async () => {
  await open("jobs/invoices@default");
  await see("0 of 1", "section[aria-label=Groups]");
  await see("not ready", "section[aria-label=Allocations]");
  await page.getByRole("link", { name: "invoices[0]" }).first().click();
  await see(/Not ready: its check "alive" is critical/);
});

test("allocations that still have an old value of a variable are listed", async () => {
  const put = (password) => call(herd.url, "PUT", "/v1/var/rotated/db", { Items: { password } });
  await put("old");
  // The first allocation to restart must stay ready for minutes before the second one follows.
  await submit(herd.url, `job "rotated" {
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
  }`);
  await until("both are ready", async () => (await call(herd.url, "GET", "/v1/job/rotated/summary")).Summary.g.Ready === 2);
  await put("new");
  await open("jobs/rotated@default");
  const stale = "section[aria-label='Stale variables']";
  await see("in 1 allocation", stale);
  await page.locator(stale).getByRole("link").click();
  await see("It still has an old value of rotated/db.");
  await call(herd.url, "DELETE", "/v1/job/rotated?purge=true");
  await call(herd.url, "DELETE", "/v1/var/rotated/db");
});
