// Login, sessions and permissions.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { before, describe, test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { browser, cluster } from "./fixtures.mjs";
import { viewports } from "./screenshots.mjs";
import { call } from "./cluster.mjs";

let reader;

describe("a cluster that requires tokens", () => {
  before(async () => {
    await call(cluster.url, "PUT", "/v1/acl/policy/readers", {
      Namespaces: [{ Name: "*", Access: "read" }],
      Node: "read",
    });
    reader = (await call(cluster.url, "PUT", "/v1/acl/token", { Name: "rita", Policies: ["readers"] })).SecretID;
  });

  /** Opens a fresh browser context and records the URLs that it requests. */
  async function newVisitor() {
    const context = await browser.newContext({ viewport: viewports[1440] });
    context.setDefaultTimeout(30_000);
    const urls = [];
    context.on("request", (r) => urls.push(r.url()));
    return { context, urls, page: await context.newPage() };
  }

  test("a read-only token disables other actions, and never appears in a URL or cookie", async () => {
    const { context, urls, page } = await newVisitor();
    await page.goto(`${cluster.url}/ui/jobs/web@default`);
    await page.getByLabel("Token").fill("nonsense");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByText("unknown, revoked or expired").waitFor();
    await page.getByLabel("Token").fill(reader);
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("navigation", { name: "Main" }).getByText("Logged in as rita").waitFor();
    const stop = page.getByRole("button", { name: "Stop… requires submit-job in namespace default" });
    await stop.waitFor();
    assert.ok(await stop.isDisabled());
    assert.equal(await page.getByRole("link", { name: "Edit", exact: true }).count(), 0);

    const second = await context.newPage(); // a new tab gets the token from the other tabs
    await second.goto(`${cluster.url}/ui/`);
    await second.getByRole("navigation", { name: "Main" }).getByText("Logged in as rita").waitFor();
    assert.deepEqual(
      urls.filter((url) => url.includes(reader)),
      [],
    );
    assert.deepEqual(await context.cookies(), []);
    assert.ok(!(await page.evaluate(() => JSON.stringify(localStorage))).includes(reader));

    await second.getByRole("button", { name: "Log out" }).click();
    for (const tab of [page, second]) await tab.getByLabel("Token").waitFor();
    await context.close();
  });

  test("the login page is accessible at every screen size", async () => {
    const { context, page } = await newVisitor();
    assert.deepEqual(await auditPage(page, "login", ""), []);
    await context.close();
  });

  test("the link of drover ui logs in once", async () => {
    const once = (
      await call(cluster.url, "PUT", "/v1/acl/token", { Name: "root@ams-01", Type: "one-time", ExpirationTTL: 60e9 })
    ).SecretID;
    for (const [first, text] of [
      [true, "Logged in as root@ams-01"],
      [false, "This login link has already been used"],
    ]) {
      const { context, urls, page } = await newVisitor();
      await page.goto(`${cluster.url}/ui/jobs#login=${once}`);
      await page.getByText(text).first().waitFor();
      assert.equal(new URL(page.url()).hash, "");
      assert.deepEqual(
        urls.filter((url) => new URL(url).search.includes(once)),
        [],
      );
      if (first) await page.getByRole("link", { name: "Deploy", exact: true }).waitFor();
      await context.close();
    }
  });

  /** Creates a token and a login link for it, as `drover ui` does. */
  async function createLoginLink(name, ...policies) {
    const user = await call(cluster.url, "PUT", "/v1/acl/token", { Name: name, Policies: policies });
    const res = await fetch(`${cluster.url}/v1/acl/token/onetime`, {
      method: "PUT",
      headers: { "X-Drover-Token": user.SecretID },
    });
    return { user, fragment: `#login=${(await res.json()).OneTimeSecretID}` };
  }

  const runningAlloc = async () =>
    (await call(cluster.url, "GET", "/v1/job/search/allocations")).find(
      (a) => a.DesiredStatus === "run" && a.ClientStatus === "running",
    );

  test("a link logs in a user of one namespace, until that user's token is deleted", async () => {
    // A shell in a task of the fake driver needs host access.
    const { user, fragment } = await createLoginLink("dana", "developer@default", "host-access@default");
    const { context, page } = await newVisitor();
    const sent = [];
    context.on("request", (r) => sent.push(r.url().split("#")[0], r.headers().referer ?? ""));
    await page.goto(`${cluster.url}/ui/`);
    await page.getByText("drover ui", { exact: true }).waitFor();
    await page.goto(`${cluster.url}/ui/${fragment}`); // only the fragment changes
    await page.getByText("Logged in as dana").waitFor();
    assert.deepEqual(
      sent.filter((text) => text.includes(fragment.split("=")[1])),
      [],
    );

    const alloc = await runningAlloc();
    await page.goto(`${cluster.url}/ui/allocations/${alloc.ID}`);
    await page.getByText("index loaded in 4.1 s").first().waitFor();
    const [file] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("link", { name: "Download" }).first().click(),
    ]);
    assert.match(await readFile(await file.path(), "utf8"), /index loaded/);
    await page.getByRole("link", { name: "Terminal" }).click();
    await page.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();
    const { Lines: lines } = await call(cluster.url, "GET", "/v1/audit?actor=dana");
    assert.ok(lines.some((line) => line.Action === "alloc.exec" && line.Actor.includes(user.AccessorID.slice(0, 8))));

    await call(cluster.url, "DELETE", `/v1/acl/token/${user.AccessorID}`);
    await page.getByRole("alert").getByText("Your session has expired").waitFor();
    await context.close();
  });

  test("a viewer gets no terminal, sees why a download failed, and ends the session by logging out", async () => {
    const { fragment } = await createLoginLink("vera", "viewer");
    const { context, page } = await newVisitor();
    await page.goto(`${cluster.url}/ui/servers${fragment}`);
    await page.getByRole("link", { name: "Download snapshot" }).click();
    await page
      .getByRole("alert")
      .getByText(/Failed to download .* requires /)
      .waitFor();
    await page.goto(`${cluster.url}/ui/allocations/${(await runningAlloc()).ID}/exec`);
    await page.getByText("Permission denied").waitFor();

    const session = await page.evaluate(() => sessionStorage.getItem("drover.token /"));
    await page.getByRole("button", { name: "Log out" }).click();
    await page.getByLabel("Token").waitFor();
    assert.equal((await fetch(`${cluster.url}/v1/jobs`, { headers: { "X-Drover-Token": session } })).status, 403);
    await context.close();
  });
});
