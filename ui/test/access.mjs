// Who may do what.
import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { look } from "./every.mjs";
import { browser, herd } from "./frame.mjs";
import { sizes } from "./look.mjs";
import { call } from "./herd.mjs";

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
});
