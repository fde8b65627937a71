// The page of an application: its header, its actions and its first tab.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { startApplications } from "./applications-data.mjs";
import { auditDialog, auditTab } from "./audit.mjs";
import { call, waitUntil } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";

describe("the page of an application", () => {
  let cluster, tab, knownErrors;

  const open = (name, on = tab) => on.goto(`${cluster.url}/ui/applications/${name}@shop`);
  const region = (name) => tab.getByRole("region", { name, exact: true });
  const row = (panel, name) => region(panel).getByRole("row").filter({ has: tab.getByText(name, { exact: true }) });
  const button = (name, scope = tab) => scope.getByRole("button", { name, exact: true });
  const dialog = () => tab.locator("dialog[open]");
  const job = (id) => call(cluster.url, "GET", `/v1/job/${id}?namespace=shop`);
  const labels = async () => {
    const texts = await tab.locator(".logs li > b").allInnerTexts();
    return [...new Set(texts.map((text) => text.trim()))].sort().join(" ");
  };
  const expectLabels = (want) => waitUntil(`the logs are those of ${want}`, async () => (await labels()) === want);

  before(async () => {
    knownErrors = browserErrors.length;
    cluster = await startApplications(["shop", "blog", "search", "payments", "wiki"], { names: ["ams-01"] });
    tab = await newPage(cluster.url, cluster.developer);
  });

  after(async () => {
    await tab?.context().close();
    await cluster?.close();
  });

  test("one stream has the logs of all processes and commands, and a row selects its own", async () => {
    await open("shop");
    await tab.getByText(/^Deployed .* ago by .*ci/).waitFor();
    await row("Processes", "web").getByText("3 of 3").waitFor();
    await expectLabels("db report web[0] web[1] web[2] worker");
    assert.deepEqual(await auditTab(tab, "application"), []);

    await button("Logs", row("Processes", "worker")).click();
    await expectLabels("worker");
    await tab.reload();
    await expectLabels("worker");
  });

  test("the job's page does not count the replicas of a scheduled command", async () => {
    await tab.goto(`${cluster.url}/ui/jobs/shop@shop`);
    await row("Task groups", "report").getByText("scheduled").waitFor();
    assert.equal(await row("Task groups", "report").getByRole("button").count(), 0);
    await region("Summary").getByText("3 of 3").waitFor();
    assert.doesNotMatch(await region("Summary").innerText(), /0 of 0/);
    await open("shop");
  });

  test("the dialogs are accessible", async () => {
    const buttons = { stop: "Stop for maintenance…", restart: "Restart…", scale: "Scale…", run: "Run now…" };
    for (const [name, label] of Object.entries(buttons)) {
      assert.deepEqual(await auditDialog(tab, `application-${name}`, label), []);
    }
  });

  test("running a command shows the output of the new run", async () => {
    await button("Logs", row("Scheduled commands", "report")).click();
    await expectLabels("report");
    const before = await tab.locator(".logs li").count();
    await button("Run now…").click();
    await button("Run now", dialog()).click();
    await waitUntil("more lines", async () => (await tab.locator(".logs li").count()) === 2 * before);
    await row("Scheduled commands", "report").getByText("succeeded").waitFor();
  });

  test("the shell opens in the web process, or in that of a row", async () => {
    const expectShell = async (name) => {
      await tab.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();
      assert.match(await tab.getByLabel("Shell in").innerText(), new RegExp(`^${name}\\[`));
    };
    await tab.locator(".title").getByRole("link", { name: "Shell" }).click();
    await expectShell("web");
    assert.deepEqual(await auditTab(tab, "application-shell"), []);
    await tab.goBack();
    await row("Processes", "db").getByRole("link", { name: "Shell" }).click();
    await expectShell("db");
  });

  test("a stop that fails for one job names it, and can be completed and undone", async () => {
    await open("search");
    const isIndexer = (url) => url.pathname === "/v1/job/search-indexer";
    const failure = { status: 503, json: { Code: "unavailable", Message: "the leader is gone" } };
    await tab.route(isIndexer, (r) => (r.request().method() === "DELETE" ? r.fulfill(failure) : r.continue()));
    await button("Stop for maintenance…").click();
    await dialog().getByText("Stop search for maintenance? namespace shop").waitFor();
    await button("Stop", dialog()).click();
    await dialog().getByText("Stopped only search-api and search-report. Failed for search-indexer").waitFor();
    await tab.unroute(isIndexer);
    await button("Stop", dialog()).click();
    await tab.locator(".title").getByText("stopped", { exact: true }).waitFor();
    await tab.getByText("search is stopped.").waitFor();

    assert.deepEqual(await auditDialog(tab, "application-start", "Start…"), []);
    await button("Start…").click();
    await button("Start", dialog()).click();
    await row("Processes", "search-indexer").getByText("2 of 2").waitFor();
    assert.equal((await job("search-report")).Stop, false);

    await row("Processes", "search-api").getByRole("link", { name: "Job" }).click();
    await tab.locator(".crumbs").getByRole("link", { name: "search", exact: true }).click();
    await region("Scheduled commands").waitFor();
  });

  test("an update shows both digests and deploys the newer one", async () => {
    const [{ Digest, Newest }] = (await job("blog")).NewerImages;
    await tab.route(
      /v1\/jobs\/update\?/,
      async (r) => r.fulfill({ json: { ...(await (await r.fetch()).json()), Warnings: ["a risk"] } }),
      { times: 1 },
    );
    await open("blog");
    await button("Update image…").click();
    const risk = await dialog().getByText("a risk").boundingBox();
    assert.ok(risk.y < (await dialog().locator("del").boundingBox()).y, "warnings come first");
    assert.equal(await dialog().locator("del").innerText(), Digest.slice(7, 19));
    assert.equal(await dialog().locator("ins").innerText(), Newest.slice(7, 19));
    await dialog().getByText("blog is unavailable while it is replaced.").waitFor();
    assert.deepEqual(await auditTab(tab, "application-update"), []);
    await button("Update", dialog()).click();
    await button("Update image…").waitFor({ state: "detached" });
    assert.ok((await job("blog")).TaskGroups[0].Tasks[0].Config.image.endsWith(Newest));
  });

  test("the cause of a crash or a rejected commit comes first", async () => {
    await open("payments");
    await region("Problem").getByText("PAYMENT_KEY").waitFor();
    assert.ok((await region("Problem").boundingBox()).y < (await region("Processes").boundingBox()).y);
    await region("Problem").getByText("The replica keeps crashing").waitFor();
    assert.deepEqual(await auditTab(tab, "application-crashing"), []);
    await button("View logs", region("Problem")).click();
    await tab.waitForURL(/applications\/payments@shop/);
    await open("wiki");
    await region("Git problems").getByText("was not applied").waitFor();
  });

  test("a viewer sees why actions are disabled, and no request fails", async () => {
    const viewer = await newPage(cluster.url, cluster.viewer);
    await open("shop", viewer);
    await viewer.getByRole("button", { name: /^Stop for .* requires submit-job/, disabled: true }).waitFor();
    await viewer.locator(".title").getByRole("button", { name: /^Shell requires alloc-exec/ }).waitFor();
    await viewer.context().close();
    assert.deepEqual(browserErrors.slice(knownErrors), []);
  });
});
