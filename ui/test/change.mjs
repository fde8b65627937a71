// Changing a job in the form, and following the result on its page.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, runJob, submit, viewerToken, waitUntil } from "./cluster.mjs";
import { asDeveloper, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { deployed, purge } from "./jobfiles.mjs";
import { importSource } from "./source.mjs";

/** These nodes have no images, so only the group "worker" has allocations. */
const notes = ({ tag = 1, config = "", task = "" } = {}) => `# ours
job "notes" {
  priority = 61
  update {
    min_healthy_time = "0s"
    auto_revert      = true
    fail_fast        = true
  }
  group "app" {
    count = 0
    network {
      port "http" {}
    }
    service {
      name = "notes"
      port = "http"
      ingress {
        hosts = ["notes.internal"]
        path  = "/app"
      }
    }
    task "web" {
      driver       = "fake"
      kill_timeout = "7s"
      config {
        image = "registry.example.com/notes:${tag}@sha256:${String(tag).repeat(64)}"
      }
      env {
        BANNER = "two\\nlines"
        OLD    = "x"
      }
      resources {
        cpu    = 20
        memory = 48
      }
    }
  }
  group "worker" {
    task "worker" {
      driver = "fake"
      config {
        ${config}
      }
      resources {
        cpu    = 20
        memory = 48
      }
      ${task}
    }
  }
}`;

const button = (name) => page.getByRole("button", { name, exact: true });
const field = (label) => page.getByLabel(label, { exact: true });
const region = (name) => page.getByRole("region", { name, exact: true });
const get = (path) => call(cluster.url, "GET", `/v1/${path}`);
const audit = async (name) => assert.deepEqual(await auditTab(page, name), []);
const settled = () => waitUntil("it is deployed", async () => (await get("job/notes")).Rollout.Status === "successful");

/** Changes the responses of an API path until the test ends. */
async function rewrite(t, path, change) {
  t.after(() => page.unrouteAll({ behavior: "ignoreErrors" }));
  await page.route(
    (url) => url.pathname === `/v1/${path}`,
    async (route) => route.fulfill({ json: change(await get(path + new URL(route.request().url()).search)) }),
  );
}

test("a command is split into words like in a shell", async () => {
  const { splitWords } = await importSource("deploy/words.ts");
  assert.deepEqual(splitWords(String.raw` a  'it'\''s' "b \"c\" \n" '' $X`), ["a", "it's", 'b "c" \\n', "", "$X"]);
  for (const line of ["a 'b", 'a "b', "a \\"]) assert.equal(splitWords(line), undefined);
});

describe("changing a job", () => {
  asDeveloper();
  before(async () => {
    await deployed(cluster.url, notes());
  });

  after(async () => {
    await open("");
    await purge(cluster.url, "notes", "fileless", "sweep", "shared");
  });

  test("the form changes only what the user has edited", async () => {
    const old = await get("job/notes");
    await open("jobs/notes@default");
    await page.locator("main .primary").click(); // fails if there are several
    await button("Review and plan").click();
    await expectText("The job specification is unchanged.");

    await field("Memory").fill("64MiB");
    await button("Deploy").waitFor({ state: "hidden" });
    await button("Review and plan").click();
    await button("Deploy").waitFor();
    await audit("change");
    await button("Deploy").click();
    await page.waitForURL(/jobs\/notes@default/);

    const [want] = old.TaskGroups;
    want.Tasks[0].Resources.MemoryMB = 64;
    const job = await get("job/notes");
    assert.deepEqual([job.Priority, job.TaskGroups], [61, old.TaskGroups]);
    assert.match((await get("job/notes/submission")).Source, /^# ours/);
    await settled();
  });

  test("Enter scales a group, and Roll back skips a version that differs only in its count", async () => {
    await button("Scale…").last().click();
    await page.getByRole("spinbutton").fill("2");
    await page.keyboard.press("Enter");
    await region("Versions").getByText("v2", { exact: true }).waitFor();
    await button("Roll back…").click();
    assert.match(await page.locator("dialog[open] option:checked").textContent(), /^v0, notes:1@1{12},/);
  });

  test("a job that has changed meanwhile is refused", async () => {
    await open("deploy/notes@default");
    await field("Memory").fill("80MiB");
    await button("Review and plan").click();
    await button("Deploy").waitFor();
    await call(cluster.url, "PUT", "/v1/job/notes/scale", { Target: { Group: "worker" }, Count: 1 });
    await button("Deploy").click();
    await expectText("was changed in the meantime");
    await settled();
  });

  test("an edited command keeps its other words", async () => {
    const args = ["it's", '"a b" \\', "", "two\nlines", "<b>$HOME</b>", `\${NOMAD_TASK_DIR}`];
    const task = `driver = "docker"
      config {
        image   = "app@sha256:${"1".repeat(64)}"
        command = "run"
        args    = ${JSON.stringify(args)}
      }`;
    await submit(cluster.url, `job "shared" {\ngroup "g" {\ncount = 0\ntask "t" {\n${task}\n}\n}\n}`);
    await open("deploy/shared@default");
    const command = page.locator("form textarea");
    await command.fill(`${await command.inputValue()} -v`);
    await button("Review and plan").click();
    await button("Deploy").click();
    await page.waitForURL(/jobs\/shared@default/);
    assert.deepEqual((await get("job/shared")).TaskGroups[0].Tasks[0].Config.args, [...args, "-v"]);
  });

  test("the name of another job's service is a warning", async (t) => {
    await rewrite(t, "services", () => [{ Services: [{ ServiceName: "wiki", Jobs: ["notes"] }] }]);
    await open(`deploy?image=wiki@sha256:${"1".repeat(64)}`);
    await field("Port").fill("80");
    await button("Review and plan").click();
    await expectText("both jobs will share its connections");
    await button("Run").waitFor();
  });

  test("a viewer gets no form", async (t) => {
    const tab = await newPage(cluster.url, await viewerToken(cluster.url));
    t.after(() => tab.context().close());
    await tab.goto(`${cluster.url}/ui/deploy/notes@default`);
    await tab.getByText("Editing requires submit-job").waitFor();
    assert.equal(await tab.locator("main form").count(), 0);
  });

  test("a job without a file offers only the settings that need none", async () => {
    await runJob(cluster.url, "fileless", { count: 0, script: { image: `app@sha256:${"1".repeat(64)}` } });
    await open("deploy/fileless@default");
    await field("Replicas").fill("2");
    assert.equal(await field("Port").count(), 0);
    await button("Review and plan").click();
    await button("Deploy").click();
    await page.waitForURL(/jobs\/fileless@default/);
    assert.equal((await get("job/fileless")).TaskGroups[0].Count, 2);
  });

  test("a failed and a running before_deploy command are shown with their output", async () => {
    const task = 'before_deploy { command = "bin/migrate" }';
    const panel = region("Before deployment");
    await open("jobs/notes@default");
    await submit(cluster.url, notes({ tag: 2, task, config: 'run_for = "200ms"\nexit_code = 3\nstderr = "no table"' }));
    await expectText("rolled back", ".title");
    await region("Output").getByText("no table").waitFor();
    await panel.locator(".summary .failed").waitFor();
    await audit("job-before-failed");

    await submit(cluster.url, notes({ tag: 3, task, config: 'stdout = "adding a column"' }));
    await panel.getByText("has not finished").waitFor();
    await region("Output").getByText("adding a column").waitFor();
    await region("Versions").locator("ins", { hasText: "notes:3" }).waitFor();
    await button("More actions").click();
    await audit("job-before");
  });

  test("an interrupted sysbatch job does not look complete", async (t) => {
    await runJob(cluster.url, "sweep", { type: "sysbatch", script: { run_for: "100ms" } });
    await open("jobs/sweep@default");
    await page.getByRole("img", { name: "3 complete" }).waitFor();

    const Condition = { Code: "failed", Severity: "error", Summary: "failed; was interrupted" };
    await rewrite(t, "job/sweep", (job) => ({ ...job, JobSummary: { ...job.JobSummary, Condition } }));
    await page.reload();
    await page.getByRole("img", { name: "2 complete, 1 failed" }).waitFor();
  });
});
