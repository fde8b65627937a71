// `drover --region '*' ui` with two real clusters. It needs bin/drover with the UI, so it runs separately.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { auditTab } from "./audit.mjs";
import { call, logIn, runJob, startCluster, tokens, waitUntil } from "./cluster.mjs";
import { isBug, launch, screenshotDir, viewports } from "./screenshots.mjs";
import { scale } from "./speed.mjs";

const drover = fileURLToPath(new URL("../../bin/drover", import.meta.url));
const env = { XDG_CONFIG_HOME: mkdtempSync(join(tmpdir(), "drover-regions-")), DROVER_CONTEXT: "eu" };
const contexts = join(env.XDG_CONFIG_HOME, "drover", "contexts");
const clusters = {};
const errors = [];
let browser, cli, link, origin, page;

async function newContext() {
  const context = await browser.newContext({ viewport: viewports[1440], reducedMotion: "reduce" });
  context.on("console", (m) => isBug(m) && errors.push(`${m.text()} ${m.location().url}`));
  context.on("weberror", (e) => errors.push(String(e.error())));
  return context;
}

before(async () => {
  mkdirSync(screenshotDir, { recursive: true });
  mkdirSync(contexts, { recursive: true });
  for (const region of ["us", "eu"]) {
    clusters[region] = await startCluster({ names: [`${region}-1`], region });
    const { url } = clusters[region];
    await runJob(url, "shop");
    const context = { address: url, token: tokens.get(url), region, group: "prod" };
    writeFileSync(join(contexts, `${region}.json`), JSON.stringify(context), { mode: 0o600 });
  }
  await runJob(clusters.us.url, "reports", { memory: 10_000_000 });

  const { Pairing } = await call(clusters.us.url, "GET", "/v1/region");
  await call(clusters.eu.url, "PUT", "/v1/region/peer/us", Pairing);
  const { Pairing: back } = await call(clusters.eu.url, "GET", "/v1/region");
  await call(clusters.us.url, "PUT", "/v1/region/peer/eu", back);

  cli = spawn(drover, ["--region", "*", "ui"], { env, stdio: ["ignore", "pipe", "inherit"] });
  link = (await createInterface({ input: cli.stdout })[Symbol.asyncIterator]().next()).value;
  origin = new URL(link).origin;
  browser = await launch();
  page = await (await newContext()).newPage();
});

after(async () => {
  cli?.kill();
  await browser?.close();
  for (const cluster of Object.values(clusters)) {
    cluster.process.kill("SIGCONT");
    await cluster.close();
  }
  rmSync(env.XDG_CONFIG_HOME, { recursive: true });
});

const row = (text) => page.getByRole("row", { name: text });
const selector = () => page.getByRole("combobox", { name: "Region" });

test("the link opens the overview and the jobs of both regions", async () => {
  await page.goto(link);
  await row(/^eu Healthy 1 1 of 1/).waitFor();
  await row(/^us 1 problem 2/).waitFor();
  await page.getByRole("region", { name: "Problems in us" }).getByRole("link", { name: "reports" }).waitFor();
  assert.deepEqual(await auditTab(page, "regions"), []);

  await page.getByRole("link", { name: "Jobs" }).click();
  for (const job of [/^reports us/, /^shop eu/, /^shop us/]) await row(job).waitFor();
  assert.deepEqual(await auditTab(page, "regions-jobs"), []);

  const stored = await page.evaluate(() => JSON.stringify([sessionStorage, localStorage, document.cookie]));
  for (const token of tokens.values()) assert.ok(!stored.includes(token));
});

test("a terminal and an action go to the region that the tab shows", async () => {
  const [alloc] = await call(clusters.us.url, "GET", "/v1/job/shop/allocations");
  await page.goto(`${origin}/region/us/ui/allocations/${alloc.ID}/exec`);
  await page.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();

  await selector().selectOption("All regions");
  await page.getByRole("link", { name: "Jobs" }).click();
  await row(/^shop us/).getByRole("link").click();
  await page.getByRole("button", { name: "Stop…", exact: true }).click();

  // A new tab gets the session from the first.
  const other = await page.context().newPage();
  await other.goto(`${origin}/region/eu/ui/`);
  const peer = other.getByRole("region", { name: "Paired regions" }).getByRole("link", { name: "us" });
  assert.equal(await peer.getAttribute("href"), "/region/us/ui/");
  await other.close();

  await page.getByText("drover --region us job stop shop").waitFor();
  await page.getByRole("dialog").getByRole("button", { name: "Stop", exact: true }).click();
  const isStopped = async (region) => (await call(clusters[region].url, "GET", "/v1/job/shop")).Stop;
  await waitUntil("shop is stopped in us", () => isStopped("us"));
  assert.ok(!(await isStopped("eu")));
});

test("a cluster's own UI shows its peers and their problems", async () => {
  const context = await newContext();
  await logIn(context, clusters.eu.url);
  const own = await context.newPage();
  await own.goto(`${clusters.eu.url}/ui/`);

  const peers = own.getByRole("region", { name: "Paired regions" });
  await peers.getByText("connected").waitFor();
  assert.equal(await peers.getByRole("link").getAttribute("href"), `${clusters.us.url.replace("http", "https")}/ui/`);

  // A real failover needs the pod network.
  const Problems = [
    { Kind: "region", Subject: { Type: "region", ID: "us", Name: "us" }, What: "region is unreachable" },
    { Kind: "failover", Subject: { Type: "service", ID: "shop", Namespace: "default" }, What: "fails over to us" },
  ];
  const overview = await call(clusters.eu.url, "GET", "/v1/overview");
  await own.route("**/v1/overview?*", (route) => route.fulfill({ json: { ...overview, Problems } }));
  await own.getByRole("heading", { name: "us: region is unreachable" }).waitFor();
  await own.getByRole("button", { name: "Details" }).nth(1).click();
  assert.equal(await own.getByRole("link", { name: "View service" }).getAttribute("href"), "services/shop@default");
  await own.screenshot({ path: `${screenshotDir}regions-peers.png` });
  await context.close();
  assert.deepEqual(errors, []);
});

test("a stalled region is named within 5 seconds, and does not hold up the other", async () => {
  // A region has 3 s to respond on any host. The limit stays below the page's request timeout.
  const soon = { timeout: Math.min(3_000 + scale(2_000), 10_000) };
  await selector().selectOption("All regions");
  await row(/^reports us/).waitFor();

  clusters.us.process.kill("SIGSTOP");
  await page.getByRole("alert").getByText("This page is missing region us.").waitFor(soon);
  await page.getByText("1 job in 1 of 2 regions").waitFor(soon);
  await row(/^shop eu/).waitFor(soon);
  await page.screenshot({ path: `${screenshotDir}regions-stalled.png` });

  // This tab has more queries than the browser has connections.
  const stalled = await page.context().newPage();
  await stalled.goto(`${origin}/region/us/ui/tokens`);
  await stalled.getByRole("alert").getByText(/Region us is/).first().waitFor();
  await page.goto(`${origin}/region/eu/ui/jobs`, soon);
  await row(/shop/).waitFor(soon);
  await stalled.close();

  clusters.us.process.kill("SIGCONT");
  await selector().selectOption("All regions");
  await row(/^reports us/).waitFor();
});

test("logging out ends the session, and the link does not work again", async () => {
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByText("You have no session.").waitFor();
  await page.goto(link);
  await page.getByText("The link has expired or was already used.").waitFor();
});
