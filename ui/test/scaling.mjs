// Autoscaling, scale to zero, resizing and advice. A scripted task uses a tenth of a core and half of the memory that
// it started with.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { asDeveloper, browserErrors, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { call, submit, viewerToken, waitUntil } from "./cluster.mjs";

const dialog = () => page.locator("dialog[open]");
const button = (name) => dialog().getByRole("button", { name, exact: true });
const panel = "section[aria-label='Scaling of app']";
const figure = (name, value) => page.locator(`${panel} .figures div`, { hasText: new RegExp(`^${name}${value}$`) });

const source = (name, { group = "", task = "", memory = 64, update = 'min_healthy_time = "1s"' }) => `job "${name}" {
  group "app" {
    ${group}
    update { ${update} }
    task "server" {
      driver = "fake"
      ${task}
      resources {
        cpu    = 20
        memory = ${memory}
      }
    }
  }
}`;

const scaling = (min, max, policy) => `scaling {
  min = ${min}
  max = ${max}
  ${policy}
}`;

const ready = (job, n) =>
  waitUntil(`${n} allocations of ${job} are ready`, async () => {
    const [deployment] = await call(cluster.url, "GET", `/v1/job/${job}/deployments`);
    const { Summary } = await call(cluster.url, "GET", `/v1/job/${job}/summary`);
    return Summary.app.Ready === n && deployment?.Status !== "running";
  });

async function audit(name, path) {
  const tab = await newPage();
  assert.deepEqual(await auditPage(tab, name, path), []);
  await tab.context().close();
}

describe("scaling", () => {
  asDeveloper();
  before(() => browserErrors.splice(0)); // earlier tests delete jobs whose pages are open

  after(async () => {
    await open("");
    for (const job of ["busy", "bounded", "wiki", "sized"]) {
      await call(cluster.url, "DELETE", `/v1/job/${job}?purge=true`).catch(() => {}); // its test may be skipped
    }
    assert.deepEqual(browserErrors, []);
  });

  test("a group under load shows its targets, its events and that it has reached its maximum", async () => {
    await submit(cluster.url, source("busy", { group: scaling(1, 3, "policy {\ncpu = 60\nmemory = 80\n}") }));
    await open("jobs/busy@default");
    await figure("Count", 3).waitFor();
    await figure("Bounds", "1 to 3").waitFor();
    await figure("In job file", 1).waitFor();
    await expectText(/^[\d,]+%, target 60%$/, panel);
    await expectText("50%, target 80%", panel);
    await expectText(/Wants \d+ allocations, max 3\./, panel);
    await page.getByRole("row", { name: /→ 3 CPU \d+%, target 60%/ }).waitFor();
    await ready("busy", 3);
  });

  test("a count within the bounds overrides the autoscaler, until autoscaling is resumed", async () => {
    await page.getByRole("button", { name: "Scale…" }).click();
    await expectText("Count (currently 3)", "dialog[open]"); // the job may load later than the scaling panel
    assert.equal(await dialog().getByRole("spinbutton").inputValue(), "3");
    for (const count of ["0", "4"]) {
      await dialog().getByRole("spinbutton").fill(count);
      await dialog().locator(".failed", { hasText: "allows 1 to 3 allocations" }).waitFor();
      assert.ok(await button("Scale").isDisabled());
    }
    await dialog().getByRole("spinbutton").fill("1"); // the count in the job file
    await expectText("2 allocations will be stopped.", "dialog[open]");
    await expectText("the autoscaler will not go above 1.", "dialog[open]");
    await button("Scale").click();
    await expectText(/The count stays at 1 or less until \d\d:\d\d/, panel);
    await page.getByRole("row", { name: /3 → 1 set by dev-/ }).waitFor();
    await expectText(/allocations, held at 1\./, panel);
    await audit("job-scaling", "jobs/busy@default");

    const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
    await viewer.goto(`${cluster.url}/ui/jobs/busy@default`);
    await viewer.getByText("50%, target 80%").waitFor();
    await viewer.getByText(/Too little history/).waitFor();
    for (const name of ["Scale", "Resume autoscaling"]) {
      assert.ok(await viewer.getByRole("button", { name: `${name}… requires scale-job` }).isDisabled());
    }
    await viewer.context().close();

    await page.getByRole("button", { name: "Resume autoscaling…" }).click();
    await expectText("drover job scale busy app auto", "dialog[open]");
    await button("Resume autoscaling").click();
    await figure("Count", 3).waitFor();
    assert.equal(await page.getByText("Set by a user.").count(), 0);
    assert.equal((await call(cluster.url, "GET", "/v1/job/busy")).Version, 0);
  });

  test("a manually scaled group shows messages as text, and is edited with its declared count", async () => {
    const text = source("bounded", { group: `count = 2\n${scaling(1, 5, "enabled = false")}` });
    const Job = await call(cluster.url, "PUT", "/v1/jobs/parse", { JobHCL: text });
    await call(cluster.url, "PUT", "/v1/jobs", { Job }); // without its source, so that the editor shows JSON
    await call(cluster.url, "PUT", "/v1/job/bounded/scale", { Count: 4, Message: "<img src=x> sale" });
    await open("jobs/bounded@default");
    await expectText("manual", panel);
    await expectText(": <img src=x> sale", panel);
    assert.equal(await page.locator(`${panel} :is(img, button, .targets)`).count(), 0);

    await page.getByRole("link", { name: "Edit", exact: true }).click();
    const editor = page.locator("textarea").first();
    const spec = JSON.parse(await waitUntil("the job is loaded", () => editor.inputValue()));
    assert.equal(spec.TaskGroups[0].Count, 2);
    assert.equal(spec.Scaled, undefined);
    await page.getByRole("button", { name: /^Plan/ }).click();
    await expectText(/app: count.* 4 /);
  });

  test("a sleeping service is shown as sleeping, and can be woken", async () => {
    const service = `network {
      port "http" {}
    }
    service {
      name = "wiki"
      port = "http"
      ingress { hosts = ["wiki.example.com"] }
    }`;
    const group = `count = 0\n${scaling(0, 2, "policy { requests = 50 }")}\n${service}`;
    await submit(cluster.url, source("wiki", { group }));
    for (const path of ["?search=wiki", "jobs?search=wiki", "services"]) {
      await open(path);
      await page.getByRole("row", { name: /wiki.* sleeping/ }).locator(".mark.sleeping").waitFor();
    }
    await audit("overview-sleeping", "?search=wiki");
    await open("services/wiki@default");
    await expectText("scaled to zero until a request arrives");
    await open("jobs/wiki@default");
    await expectText("sleeping", ".title");
    await expectText("sleeping", "section[aria-label='Task groups']");
    await expectText("the next request wakes it", panel);
    await audit("job-sleeping", "jobs/wiki@default");

    await page.getByRole("button", { name: "Scale…" }).click();
    await dialog().getByRole("spinbutton").fill("2");
    await expectText("2 allocations will be placed.", "dialog[open]");
    await button("Scale").click();
    await expectText(/serving v\d/, ".title");
    await expectText("The count stays at 2 or more", panel);
  });

  test("an allocation shows its new size, and why a resize is refused", async () => {
    // A deployment would roll a refused resize back.
    const resize = (memory) => submit(cluster.url, source("sized", { memory, update: "max_parallel = 0" }));
    await resize(256);
    await ready("sized", 1);
    const [{ ID }] = await call(cluster.url, "GET", "/v1/job/sized/allocations");
    await open(`allocations/${ID}`);
    await resize(384);
    await expectText("384 MiB", "section[aria-label=Tasks]");
    await ready("sized", 1);

    await resize(100);
    await expectText("resize refused", ".title");
    await expectText("Task server cannot be resized to 100 MiB and 20 MHz.");
    await expectText(/It uses 128 MiB.* keeps its limit of 384 MiB/);
    await expectText("384 MiB", "section[aria-label=Allocation]");
    await audit("alloc-resize", `allocations/${ID}`);
    await open("jobs/sized@default");
    await expectText("resize refused", "section[aria-label=Allocations]");
  });

  test("a task that is scaled vertically shows its size and bounds", async () => {
    await submit(cluster.url, source("sized", { memory: 256, task: 'scaling "mem" {\nmin = 320\nmax = 1024\n}' }));
    await open("jobs/sized@default");
    await page.getByRole("row", { name: "server, memory 320 MiB 256 MiB 320 to 1,024" }).waitFor();
  });

  test("advice is shown once there is enough history", async () => {
    const advice = "section[aria-label='Resource advice']";
    await open("jobs/sized@default");
    await expectText(/Too little history for advice: .* of 24 hours/, advice);

    // A day of history takes too long to collect, so amend the agent's response.
    const [task] = await call(cluster.url, "GET", "/v1/advice?job=sized");
    Object.assign(task, { History: 72 * 3600e9, Notes: undefined });
    Object.assign(task.Memory, { Used: 128, Advised: 160, Frees: 160 });
    Object.assign(task.CPU, { Used: 200, Advised: 230, Frees: -210 });
    const tab = await newPage();
    await tab.route(/v1\/advice/, (route) => route.fulfill({ json: [task] }));
    assert.deepEqual(await auditPage(tab, "job-advice", "jobs/sized@default"), []);
    const text = await tab.locator(advice).innerText();
    assert.match(text, /3 d of history/);
    assert.match(text, /Memory: 320 → 160 MiB\s+Peak 128 MiB\. Frees 160 MiB in total\./);
    assert.match(text, /CPU: 20 → 230 MHz\s+95th percentile 200 MHz\. Needs 210 MHz more in total\./);
    await tab.context().close();
  });
});
