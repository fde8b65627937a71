// The job page: its summary, the last failure, rolling back, runs and dispatching.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { asDeveloper, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { call, submit, viewerToken, waitUntil } from "./cluster.mjs";
import { blog, convert, deployed, purge } from "./jobfiles.mjs";

const dialog = () => page.locator("dialog[open]").last();
const press = (name) => dialog().getByRole("button", { name, exact: true }).click();
const region = (name, tab = page) => tab.getByRole("region", { name, exact: true });

describe("the job page", () => {
  asDeveloper();
  before(async () => {
    await call(cluster.url, "PUT", "/v1/var/blog/db", { Items: { password: "not-for-pages" } });
    await deployed(cluster.url, blog({ command: "/bin/ghost-5.1" }));
  });

  after(async () => {
    await open("");
    await purge(cluster.url, "blog", "convert", "imaged", "pruned", "successor");
    await call(cluster.url, "DELETE", "/v1/var/blog/db");
  });

  test("the first screen has the URL, services, variables and scaling", async () => {
    await open("jobs/blog@default");
    const summary = region("Summary");
    const link = summary.getByRole("link", { name: "http://blog.example.com/news" });
    assert.equal(await link.getAttribute("href"), "http://blog.example.com/news");
    await summary.getByText("http://*.blog.example.com/news").waitFor();
    assert.equal(await summary.getByRole("link", { name: "*" }).count(), 0);
    await summary.getByText("2 of 2").waitFor();
    await summary.getByText("2 allocations, no autoscaling").waitFor();
    await summary.getByRole("link", { name: "blog/db" }).waitFor();
    const box = await summary.boundingBox();
    assert.ok(box.y + box.height < 700);
    await open("jobs/invoices@default");
    await summary.getByText("check alive fails on 1 allocation").waitFor();
  });

  test("a URL that reaches another program is not a link", async () => {
    const isProblems = (url) => url.pathname.endsWith("/blog/problems");
    const ForeignPorts = [{ Port: 80, Protocol: "tcp", AllNodes: true }];
    await page.route(isProblems, (r) => r.fulfill({ json: { Problems: [], ForeignPorts } }));
    await open("jobs/blog@default");
    await region("Summary").getByText("http://blog.example.com/news reaches another program").waitFor();
    assert.equal(await region("Summary").locator('a[href^="http://blog.example.com"]').count(), 0);
    await page.unroute(isProblems);
  });

  test("an image is shown with its tag", async () => {
    const Config = { image: `registry.example.com:5000/shop/web:2.4.1@sha256:${"ab".repeat(32)}` };
    const TaskGroups = [{ Name: "g", Count: 0, Tasks: [{ Name: "t", Driver: "fake", Config }] }];
    await call(cluster.url, "PUT", "/v1/jobs", { Job: { ID: "imaged", TaskGroups } });
    await open("jobs/imaged@default");
    await region("Summary").getByText("registry.example.com:5000/shop/web:2.4.1").waitFor();
    assert.equal(await region("Summary").locator("b").innerText(), ":2.4.1");
  });

  test("a broken canary is marked and explained, and is rolled back to the last working version", async () => {
    await deployed(cluster.url, blog({ command: "/bin/ghost-5.2" }));
    await open("jobs/blog@default");
    await region("Allocations").waitFor();
    assert.equal(await region("Last failure").count(), 0); // replaced tasks were killed, which is not a failure

    const crash = `run_for = "200ms"\nexit_code = 3\nstderr = "fatal: <b>no table posts</b>"`;
    await submit(cluster.url, blog({ command: "/bin/ghost-6.0", config: crash, update: "canary = 1" }));
    await region("Allocations").getByText("canary", { exact: true }).first().waitFor();
    await region("Last failure").getByText("fatal: <b>no table posts</b>").waitFor();
    await region("Last failure")
      .getByText(/Task server:.* 3/)
      .waitFor();
    await page.locator(".title").getByText(/serving v1; (deploying v2|v2 failed)/).waitFor();
    const tab = await newPage();
    const loaded = (t) => region("Last failure", t).getByLabel("Last output").waitFor();
    assert.deepEqual(await auditPage(tab, "job-canary", "jobs/blog@default", cluster.url, loaded), []);
    await tab.context().close();

    await page.getByRole("button", { name: "Roll back…" }).click();
    await dialog().getByText("drover job revert blog 1").waitFor();
    await press("Roll back");
    await expectText("reverted to version 1", ".releases");
    await region("Last failure")
      .getByText(/ago, version 2/)
      .waitFor();
  });

  test("any two versions can be compared, and the older one restored", async () => {
    await page.getByRole("button", { name: "Compare" }).click();
    await dialog().getByLabel("From version").selectOption("0");
    await dialog().getByLabel("To version", { exact: true }).selectOption("1");
    await dialog().getByText("1 change from version 0 to 1.").waitFor();
    assert.match(await dialog().locator("del").innerText(), /ghost-5\.1/);
    assert.match(await dialog().locator("ins").innerText(), /ghost-5\.2/);
    await page.getByRole("button", { name: "Roll back to v0…" }).click();
    await press("Roll back");
    await region("Summary").getByText("/bin/ghost-5.1").waitFor();
  });

  test("a viewer sees the summary and can change nothing", async () => {
    const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
    await viewer.goto(`${cluster.url}/ui/jobs/blog@default`);
    await viewer.getByRole("button", { name: "Roll back… requires submit-job" }).waitFor();
    await region("Summary", viewer).getByText("blog/db").waitFor();
    assert.equal(await viewer.getByRole("link", { name: /^(blog\/db|Edit)$/ }).count(), 0);
    assert.deepEqual(await viewer.locator("main button:enabled", { hasText: "…" }).allInnerTexts(), []);
    await viewer.context().close();
  });

  test("stopping and deleting a job name what is lost", async () => {
    await open("jobs/blog@default");
    await page.getByRole("button", { name: "Stop…" }).click();
    await dialog()
      .getByText(/no longer reach .*http:\/\/blog\.example\.com\/news.* and service blog\./)
      .waitFor();
    await press("Stop");
    await page.getByRole("button", { name: "Delete…" }).click();
    await dialog()
      .getByText(/all versions and tags.* are lost permanently/)
      .waitFor();
    await press("Delete");
    await waitUntil("it is gone", async () => (await call(cluster.url, "GET", "/v1/jobs?prefix=blog")).length === 0);
  });

  test("a pruned job that waits for its successor can be stopped", async () => {
    const Tasks = [{ Name: "t", Driver: "fake", Resources: { CPU: 20, MemoryMB: 48 } }];
    const TaskGroups = [{ Name: "g", Count: 1, Tasks }];
    const is = async (status) =>
      (await call(cluster.url, "GET", "/v1/job/pruned/allocations"))[0]?.ClientStatus === status;
    await call(cluster.url, "PUT", "/v1/jobs", { Job: { ID: "pruned", TaskGroups } });
    await waitUntil("it runs", () => is("running"));
    const { JobModifyIndex } = await call(cluster.url, "GET", "/v1/job/pruned");
    await call(cluster.url, "PUT", "/v1/jobs/apply", {
      Jobs: [{ Job: { ID: "successor", Datacenters: ["nowhere"], TaskGroups } }],
      Stack: "successor",
      Stops: [{ Namespace: "default", ID: "pruned", JobModifyIndex }],
    });

    await open("jobs/pruned@default");
    await expectText("running until replaced by successor");
    await page.getByRole("button", { name: "Stop…" }).click();
    await dialog().getByText("This stops 1 allocation.").waitFor();
    await press("Stop");
    await page.getByRole("button", { name: "Start…" }).waitFor();
    await waitUntil("it has stopped", () => is("complete"));
  });

  test("a job is dispatched from a form, and its runs are grouped under it", async () => {
    await submit(cluster.url, convert);
    await open("jobs/convert@default");
    await page.getByRole("button", { name: "Dispatch…" }).click();
    const button = dialog().getByRole("button", { name: "Dispatch", exact: true });
    assert.ok(await button.isDisabled());
    await dialog().getByLabel("format").fill("it's webp");
    await dialog()
      .getByLabel("Payload")
      .fill("x".repeat(16 * 1024 + 1));
    await dialog().getByText("larger than the limit of 16 KiB").waitFor();
    const buffer = Buffer.from([0, 255, 10]);
    await dialog().getByLabel("Or a file").setInputFiles({ name: "in.png", mimeType: "image/png", buffer });
    await dialog().getByText(`--meta 'format=it'\\''s webp' convert in.png`).waitFor();
    await button.click();
    await region("Summary").getByText("format=it's webp").waitFor();
    const [{ ID }] = await call(cluster.url, "GET", "/v1/jobs?prefix=convert/");
    assert.equal((await call(cluster.url, "GET", `/v1/job/${ID}`)).Payload, buffer.toString("base64"));

    await open("jobs?search=convert");
    await expectText("1 job,");
    await page.getByRole("link", { name: "1 run" }).click();
    await page.getByRole("heading", { name: "Runs of convert" }).waitFor();
    await page.getByRole("link", { name: /^dispatch-/ }).waitFor();
    await open("jobs?search=convert");
    await page.getByRole("button", { name: "Show runs" }).click();
    await page.getByRole("link", { name: ID }).waitFor();
    await open("");
    await purge(cluster.url, ID);
  });
});
