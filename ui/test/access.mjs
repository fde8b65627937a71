// Who may do what.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { before, describe, test } from "node:test";
import { look } from "./allpages.mjs";
import { browser, herd } from "./fixtures.mjs";
import { sizes } from "./screenshots.mjs";
import { call } from "./cluster.mjs";

let reader;

describe("a cluster that asks for tokens", () => {
  before(async () => {
    await call(herd.url, "PUT", "/v1/acl/policy/readers", { Namespaces: [{ Name: "*", Access: "read" }], Node: "read" });
    reader = (await call(herd.url, "PUT", "/v1/acl/token", { Name: "rita", Policies: ["readers"] })).SecretID;
  });

  /** A browser of its own, with what it sends and keeps. */
  async function visitor() {
    const context = await browser.newContext({ viewport: sizes[1440] });
    context.setDefaultTimeout(30_000);
    const addresses = [];
    context.on("request", (r) => addresses.push(r.url()));
    return { context, addresses, page: await context.newPage() };
  }

  test("a token that only reads disables what it does not allow, and is in no address or cookie", async () => {
    const { context, addresses, page } = await visitor();
    await page.goto(`${herd.url}/ui/jobs/web@default`);
    await page.getByLabel("Token").fill("nonsense");
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByText("unknown, revoked or expired").waitFor();
    await page.getByLabel("Token").fill(reader);
    await page.getByRole("button", { name: "Log in" }).click();
    await page.getByRole("navigation", { name: "Main" }).getByText("You are rita").waitFor();
    const stop = page.getByRole("button", { name: "Stop… needs submit-job in namespace default" });
    await stop.waitFor();
    assert.ok(await stop.isDisabled());
    assert.equal(await page.getByRole("link", { name: "Edit", exact: true }).count(), 0);

    const second = await context.newPage(); // a new tab asks the others who the reader is
    await second.goto(`${herd.url}/ui/`);
    await second.getByRole("navigation", { name: "Main" }).getByText("You are rita").waitFor();
    assert.deepEqual(addresses.filter((url) => url.includes(reader)), []);
    assert.deepEqual(await context.cookies(), []);
    assert.ok(!(await page.evaluate(() => JSON.stringify(localStorage))).includes(reader));

    await second.getByRole("button", { name: "Log out" }).click();
    for (const tab of [page, second]) await tab.getByLabel("Token").waitFor();
    await context.close();
  });

  test("the login can be used by everybody, on every screen", async () => {
    const { context, page } = await visitor();
    assert.deepEqual(await look(page, "login", ""), []);
    await context.close();
  });

  test("the link of drover ui logs in once", async () => {
    const once = (await call(herd.url, "PUT", "/v1/acl/token", { Name: "root@ams-01", Type: "one-time", ExpirationTTL: 60e9 })).SecretID;
    for (const [first, text] of [[true, "You are root@ams-01"], [false, "This link was used"]]) {
      const { context, addresses, page } = await visitor();
      await page.goto(`${herd.url}/ui/jobs#login=${once}`);
      await page.getByText(text).first().waitFor();
      assert.equal(new URL(page.url()).hash, "");
      assert.deepEqual(addresses.filter((url) => new URL(url).search.includes(once)), []);
      if (first) assert.ok(await page.getByRole("link", { name: "Run a job" }).isVisible());
      await context.close();
    }
  });

  /** Creates a token, and a link as `drover ui` does for its holder. */
  async function invited(name, policy) {
    const user = await call(herd.url, "PUT", "/v1/acl/token", { Name: name, Policies: [policy] });
    const res = await fetch(`${herd.url}/v1/acl/token/onetime`, { method: "PUT", headers: { "X-Drover-Token": user.SecretID } });
    return { user, fragment: `#login=${(await res.json()).OneTimeSecretID}` };
  }

  const runningAlloc = async () =>
    (await call(herd.url, "GET", "/v1/job/search/allocations")).find((a) => a.DesiredStatus === "run" && a.ClientStatus === "running");

  test("a link logs in a user of one namespace, until that user's token is deleted", async () => {
    const { user, fragment } = await invited("dana", "developer@default");
    const { context, page } = await visitor();
    const sent = [];
    context.on("request", (r) => sent.push(r.url().split("#")[0], r.headers().referer ?? ""));
    await page.goto(`${herd.url}/ui/`);
    await page.getByText("drover ui", { exact: true }).waitFor();
    await page.goto(`${herd.url}/ui/${fragment}`); // only the fragment changes
    await page.getByText("You are dana").waitFor();
    assert.deepEqual(sent.filter((text) => text.includes(fragment.split("=")[1])), []);

    const alloc = await runningAlloc();
    await page.goto(`${herd.url}/ui/allocations/${alloc.ID}`);
    await page.getByText("index loaded in 4.1 s").first().waitFor();
    const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Download" }).first().click()]);
    assert.match(await readFile(await file.path(), "utf8"), /index loaded/);
    await page.getByRole("link", { name: "Terminal" }).click();
    await page.frameLocator("iframe").locator(".xterm-rows").getByText("$").waitFor();
    const { Lines: lines } = await call(herd.url, "GET", "/v1/audit?actor=dana");
    assert.ok(lines.some((line) => line.Action === "alloc.exec" && line.Actor.includes(user.AccessorID.slice(0, 8))));

    await call(herd.url, "DELETE", `/v1/acl/token/${user.AccessorID}`);
    await page.getByRole("alert").getByText("Your session has ended").waitFor();
    await context.close();
  });

  test("a viewer gets no terminal, is told why a download failed, and ends the session by logging out", async () => {
    const { fragment } = await invited("vera", "viewer");
    const { context, page } = await visitor();
    await page.goto(`${herd.url}/ui/servers${fragment}`);
    await page.getByRole("link", { name: "Download a backup" }).click();
    await page.getByRole("alert").getByText(/was not downloaded: .* needs /).waitFor();
    await page.goto(`${herd.url}/ui/allocations/${(await runningAlloc()).ID}/exec`);
    await page.getByText("You may not run commands here.").waitFor();

    const session = await page.evaluate(() => sessionStorage.getItem("drover.token /"));
    await page.getByRole("button", { name: "Log out" }).click();
    await page.getByLabel("Token").waitFor();
    assert.equal((await fetch(`${herd.url}/v1/jobs`, { headers: { "X-Drover-Token": session } })).status, 403);
    await context.close();
  });
});
