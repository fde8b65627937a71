// Accepting an invitation in a browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, waitUntil } from "./cluster.mjs";
import { browser, cluster, open, page } from "./fixtures.mjs";

const press = (tab, name) => tab.getByRole("button", { name, exact: true }).click();
const invite = async (request) => (await call(cluster.url, "PUT", "/v1/invitations", request)).Token;
const user = { Role: "user", User: "ida", Policies: ["viewer"] };
let used;

test("an invitation link is used only by a click, and gives a token for later logins", async () => {
  await open("tokens");
  await press(page, "Invite a user…");
  await page.getByLabel("Name", { exact: true }).fill("ivan");
  await press(page, "Invite");
  used = await page.getByText("/ui/#invitation=dj1-").textContent();

  const tab = await browser.newPage({ ignoreHTTPSErrors: true });
  await tab.goto(used);
  await tab.getByRole("button", { name: "Accept invitation" }).waitFor();
  assert.ok(!tab.url().includes("dj1-"));
  assert.ok((await call(cluster.url, "GET", "/v1/invitations")).some((i) => i.User === "ivan"));
  await press(tab, "Accept invitation");
  const token = await tab.locator(".copyable code").first().textContent();
  await tab.reload();
  await tab.getByText("Use it on the command line").click();
  await tab.getByText(`export DROVER_TOKEN=${token}`).waitFor();
  assert.deepEqual(await auditTab(tab, "invitation-accepted"), []);
  await press(tab, "I have saved the token");

  await press(tab, "Log out");
  await tab.getByLabel("Token or invitation").fill(token);
  await press(tab, "Log in");
  await tab.getByText("Logged in as ivan").waitFor();
  await tab.close();
});

test("a pasted invitation is accepted, or the error says why not", async () => {
  const tab = await browser.newPage();
  await tab.goto(`${cluster.url}/ui/`);
  for (const [text, want] of [
    [used, "already been accepted"],
    [used.slice(0, -3), "is not complete"],
    [`dj1-${"A".repeat(72)}`, "does not exist"],
    [await invite({ Role: "worker" }), "is for machines"],
    [() => invite({ ...user, TTL: 1 }), "The invitation expired"],
    [`drover login 10.0.0.1 --token ${await invite({ ...user, TokenTTL: 40e9 })}`, "Welcome, ida"],
  ]) {
    await tab.getByLabel("Token").fill(typeof text === "string" ? text : await text());
    await press(tab, "Accept invitation");
    await tab.getByText(want).waitFor();
  }

  const expiry = async () => (await call(cluster.url, "GET", "/v1/acl/tokens")).find((t) => t.Name === "ida").ExpirationTime;
  const first = Date.parse(await expiry());
  await press(tab, "I have saved the token");
  await waitUntil("the page renews the token", async () => Date.parse(await expiry()) > first + 2000);
  await tab.close();
});
