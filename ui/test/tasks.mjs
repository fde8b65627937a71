// Ten everyday tasks of developer@shop. Each starts on the first page, may take three clicks apart from typing and
// confirming, and is judged by its effect. e2e/ui/machine starts a real machine and runs this file.
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { call, logIn, waitUntil } from "./cluster.mjs";
import { isBug, launch, screenshotDir, viewports } from "./screenshots.mjs";
import { deployApplications, publish, visit } from "./tasks-data.mjs";

const url = process.env.DROVER_ADDR;
const timeout = 90_000;
const maxClicks = 3;

const get = (path) => call(url, "GET", `/v1/${path}?namespace=shop`);

/** Waits until a site's response has the wanted fields, and returns it. */
async function expectSite(site, want) {
  let response;
  const got = () => Object.fromEntries(Object.keys(want).map((key) => [key, response[key]]));
  const matches = async () => {
    response = await visit(site);
    return JSON.stringify(got()) === JSON.stringify(want);
  };

  await waitUntil(`${site} responds`, matches, timeout).catch(() => {});
  assert.deepEqual(got(), want, `${site} responds with ${JSON.stringify(response)}`);
  return response;
}

/** Waits until the current version of a job has been deployed, so that the next task does not interrupt it. */
const expectDeployed = (id) =>
  waitUntil(
    `${id} is deployed`,
    async () => {
      const [job, deployment] = await Promise.all([get(`job/${id}`), get(`job/${id}/deployment`)]);
      return deployment?.JobVersion === job.Version && deployment.Status === "successful";
    },
    timeout,
  );

describe("the everyday tasks of a developer", () => {
  let browser, page, team, clicks;
  const browserErrors = [];

  const region = (name) => page.getByRole("region", { name, exact: true });
  const button = (name, within = page) => within.getByRole("button", { name, exact: true });
  const link = (name, within = page.locator("main")) => within.getByRole("link", { name, exact: true });
  const row = (panel, name) =>
    region(panel)
      .locator("tr, li")
      .filter({ has: page.getByText(name, { exact: true }) });
  const see = (text, within = page.locator("main")) => within.getByText(text).filter({ visible: true }).first().waitFor();
  const dialog = () => page.getByRole("dialog");

  async function click(control) {
    clicks++;
    await control.click();
  }
  const openApplication = (name) => click(link(name, region("Applications")));
  const openTab = (name) => click(link(name, page.getByRole("navigation", { name: "Application", exact: true })));

  /** Types without a click, so the dialog must have focused the field. */
  async function type(label, text) {
    await dialog().getByLabel(label, { exact: true }).and(page.locator(":focus")).waitFor();
    await page.keyboard.type(text);
  }
  async function confirm(name) {
    await button(name, dialog()).click();
    await dialog().waitFor({ state: "hidden" });
  }

  const task = (name, run) =>
    test(name, async (t) => {
      clicks = 0;
      await page.goto(`${url}/ui/`);
      await run().catch(async (e) => {
        await page.screenshot({ path: `${screenshotDir}task-failure-${name.replaceAll(/\W+/g, "-")}.png` });
        throw e;
      });

      t.diagnostic(`clicks: ${clicks}`);
      assert.ok(clicks <= maxClicks, `the task takes ${clicks} clicks`);
      assert.deepEqual(browserErrors.splice(0), []);
    });

  before(async () => {
    mkdirSync(screenshotDir, { recursive: true });
    browser = await launch();
    team = await deployApplications();

    const options = { viewport: viewports[1440], ignoreHTTPSErrors: true, reducedMotion: "reduce" };
    const context = await browser.newContext(options);
    context.setDefaultTimeout(timeout);
    await logIn(context, url, team.developer);
    page = await context.newPage();
    page.on("console", (m) => isBug(m) && browserErrors.push(`${m.text()} at ${m.location().url}`));
    page.on("pageerror", (e) => browserErrors.push(String(e)));
  });

  after(async () => {
    await browser?.close();
    team?.close();
  });

  task("find why an application is down", async () => {
    await see(/^down$/, row("Applications", "payments"));
    await openApplication("payments");
    await page.getByRole("heading", { name: "payments", level: 1 }).waitFor();
    await see("version 2 requires DATABASE_URL", page.getByRole("region", { name: /^(Problem|Last failure)/ }));
  });

  task("read a worker's logs", async () => {
    await openApplication("shop");
    await see("listening on port 8080", region("Logs"));
    await click(button("Logs", row("Processes", "worker")));
    await region("Logs").getByText("listening on port 8080").first().waitFor({ state: "detached" });

    const lines = region("Logs").getByText("checked the entries for spam");
    await lines.first().waitFor();
    const known = await lines.last().innerText(); // each line has its time
    await waitUntil("a new line appears", async () => (await lines.last().innerText()) !== known, timeout);
  });

  task("open a shell", async () => {
    await openApplication("shop");
    await click(link("Shell", page.locator(".title")));
    const screen = page.frameLocator("iframe").locator(".xterm-rows");
    await see(/[#$]/, screen);
    await page.keyboard.type("echo $GREETING $((6 * 7))\n");
    await see("welcome 42", screen);
  });

  task("roll back with data", async () => {
    await expectSite("https://shop.test", { version: "1.0" });
    assert.equal((await visit("https://shop.test", "POST", "first")).status, 200);
    await team.releaseShop("1.1");
    await expectSite("https://shop.test", { version: "1.1" });
    await visit("https://shop.test", "POST", "spam");
    await expectSite("https://shop.test", { text: "welcome\nfirst\nspam\n" });

    await openApplication("shop");
    await openTab("Releases");
    await click(button("Roll back with data…"));
    await see(/^Volume shop_data returns to/, dialog());
    await confirm("Roll back with data");
    await see(/^Restored shop_data/);
    await expectSite("https://shop.test", { version: "1.0", text: "welcome\nfirst\n" });
    await expectDeployed("shop");
  });

  task("run the nightly command", async () => {
    await openApplication("shop");
    await click(button("Run now…", row("Scheduled commands", "report")));
    await confirm("Run now");
    await see("entries in the report: 1", region("Logs"));
    await see("succeeded", row("Scheduled commands", "report"));
  });

  task("change one secret", async () => {
    await openApplication("shop");
    await openTab("Settings");
    await click(row("Environment", "GREETING").getByRole("button", { name: /^Change/ }));
    await type("New value", "good morning");
    await confirm("Change");
    await expectSite("https://shop.test", { text: "good morning\nfirst\n" });
    await expectDeployed("shop");

    const worker = (await get("job/shop/allocations")).find((a) => a.TaskGroup === "worker" && a.DesiredStatus === "run");
    const env = await team.drover(`alloc exec --namespace shop ${worker.ID} -- busybox env`);
    assert.match(env, /^GREETING=good morning$/m);
    assert.match(env, /^API_KEY=unchanged$/m);
    assert.ok(!(await page.content()).includes("good morning"), "the page does not show the secret");
  });

  task("add a host name", async () => {
    assert.notEqual((await visit("https://www.shop.test")).status, 200);
    await openApplication("shop");
    await openTab("Settings");
    await click(button("Add host name…"));
    await type("Host name", "www.shop.test");
    await confirm("Add host name");
    for (const host of ["www.shop.test", "shop.test"]) await expectSite(`https://${host}`, { status: 200, version: "1.0" });
  });

  task("see which commit runs", async () => {
    const commit = (await team.commitDocs("goodbye")).slice(0, 7);
    await team.drover("stack sync docs --namespace shop");
    await expectSite("http://docs.test", { text: "goodbye\n" });

    await see(commit, row("Applications", "docs"));
    await openApplication("docs");
    await openTab("Releases");
    await see(commit, region("Git").locator("dl > div", { hasText: "Running commit" }));
  });

  task("update an image", async () => {
    await expectSite("http://blog.test", { version: "1.0" });
    await expectDeployed("blog");
    const digest = await publish("1.1");
    await team.drover("image outdated --namespace shop"); // the leader would take six hours to notice

    await see("newer image", row("Applications", "blog"));
    await openApplication("blog");
    await click(button("Update image…"));
    await see(digest.slice(7, 19), dialog());
    await confirm("Update");
    await expectSite("http://blog.test", { version: "1.1" });
    assert.ok((await get("job/blog")).TaskGroups[0].Tasks[0].Config.image.endsWith(`@${digest}`));
  });

  task("stop for maintenance", async () => {
    await openApplication("shop");
    await click(button("Stop for maintenance…"));
    await confirm("Stop");
    const showsPage = async () => {
      const { status, text } = await visit("https://shop.test");
      return status === 503 && /maintenance/i.test(text);
    };
    await waitUntil("the site shows the maintenance page", showsPage, timeout);
    await waitUntil(
      "no process runs",
      async () => (await get("job/shop/allocations")).every((a) => a.ClientStatus !== "running"),
      timeout,
    );

    await click(button("Start…"));
    await confirm("Start");
    await expectSite("https://shop.test", { status: 200, text: "good morning\nfirst\n" });
  });
});
