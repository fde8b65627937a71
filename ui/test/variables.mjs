// Variables: creating, revealing, editing, reverting and deleting them, according to the token's rights.
import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { auditPage } from "./allpages.mjs";
import { browserErrors, cluster, expectText, newPage, open, page } from "./fixtures.mjs";
import { call, developerToken, viewerToken } from "./cluster.mjs";
import { blog, deployed, purge } from "./jobfiles.mjs";

const dialog = (tab = page) => tab.locator("dialog[open]");
const press = (name, tab = page) => dialog(tab).getByRole("button", { name, exact: true }).click();
const items = async () => (await call(cluster.url, "GET", "/v1/var/forum/db")).Items;
const path = "variables/forum%2Fdb@default";
const key = "-----BEGIN KEY-----\n<img src=x>\n-----END KEY-----\n";

describe("variables", () => {
  after(async () => {
    await open("");
    await purge(cluster.url, "forum");
    browserErrors.splice(0); // the browser logs the expected responses 403, 404 and 409
  });

  test("a variable is created, and its values are shown only on request", async () => {
    await open("variables");
    await page.getByRole("button", { name: "New variable…" }).click();
    await dialog().getByLabel("Path").fill("shop/db");
    await dialog().getByLabel("Key 1").fill("password");
    await dialog().getByLabel("Value 1").fill("first-secret");
    await press("Create");
    await dialog().getByText("Variable shop/db already exists").waitFor();

    await dialog().getByLabel("Path").fill("forum/db");
    await press("Add item");
    await dialog().getByLabel("Key 2").fill("password");
    await dialog().getByText("The key password appears twice.").waitFor();
    await dialog().getByLabel("Key 2").fill("key");
    await dialog().getByLabel("Value 2").fill(key);
    await dialog().getByText("drover var put forum/db password=@FILE key=@FILE").waitFor();
    await press("Create");
    await expectText("The items are hidden.");
    assert.deepEqual(await items(), { password: "first-secret", key });
    assert.ok(!(await page.content()).includes("first-secret"));

    await page.getByRole("button", { name: "Reveal" }).click();
    await expectText("<img src=x>");
    await page.getByRole("button", { name: "Hide" }).click();
    await page.getByText("first-secret").waitFor({ state: "detached" });
  });

  test("an edit names the jobs that restart, and does not overwrite a concurrent change", async () => {
    await deployed(cluster.url, blog({ name: "forum" }));
    await page.getByRole("button", { name: "Edit…" }).click();
    await dialog().getByText("forum: 2 allocations will restart").waitFor();
    await dialog().getByLabel("Value 2").fill("lost-update");
    await call(cluster.url, "PUT", "/v1/var/forum/db", { Items: { password: "second-secret", key } });
    await expectText("version 2, written");
    await press("Save");
    await dialog().getByText("Someone else changed the variable").waitFor();
    await press("Cancel");

    await page.getByRole("button", { name: "Edit…" }).click();
    await dialog().getByLabel("Value 2").fill("third-secret");
    await press("Remove item 1");
    await dialog().getByText("Tasks will no longer get key.").waitFor();
    await press("Save");
    await expectText("version 3, written");
    assert.deepEqual(await items(), { password: "third-secret" });
  });

  test("an earlier version can be viewed and restored", async () => {
    await page.getByRole("button", { name: "View version 1" }).click();
    await expectText("first-secret");
    await page.getByRole("row", { name: /^1 / }).getByRole("button", { name: "Revert…" }).click();
    await dialog().getByText("forum: 2 allocations will restart").waitFor();
    await press("Revert");
    await expectText("version 4, written");
    assert.deepEqual(await items(), { password: "first-secret", key });
  });

  test("the page and the form are accessible", async () => {
    const tab = await newPage();
    const edit = async () => {
      await tab.getByRole("button", { name: "Reveal" }).click();
      await tab.getByText("first-secret").waitFor();
      await tab.getByRole("button", { name: "Edit…" }).click();
      await tab.getByLabel("Value 2").waitFor();
    };
    assert.deepEqual(await auditPage(tab, "variable-edit", path, cluster.url, edit), []);
    await tab.context().close();
  });

  test("a developer changes one item without seeing any, and a viewer gets nothing", async () => {
    const tab = await newPage(cluster.url, await developerToken(cluster.url));
    await tab.goto(`${cluster.url}/ui/${path}`);
    await tab.getByText("Your token does not allow reading the items.").waitFor();
    assert.equal(await tab.getByRole("button", { name: /^(Reveal|View)/ }).count(), 0);
    await tab.getByRole("button", { name: "Edit…" }).click();
    assert.equal(await dialog(tab).getByLabel("Key 2").inputValue(), "password");
    await dialog(tab).getByLabel("Value 2").fill("fifth-secret");
    await dialog(tab).getByText("drover var set forum/db password=@FILE").waitFor();
    await press("Save", tab);
    await tab.getByText("version 5, written").waitFor();
    assert.deepEqual(await items(), { password: "fifth-secret", key });

    await tab.getByRole("button", { name: "Edit…" }).click();
    await press("Remove item 1", tab);
    await dialog(tab).getByText("drover var unset forum/db key").waitFor();
    await press("Save", tab);
    await tab.getByText("version 6, written").waitFor();
    assert.deepEqual(await items(), { password: "fifth-secret" });
    await tab.context().close();

    const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
    for (const url of ["variables", path]) {
      await viewer.goto(`${cluster.url}/ui/${url}`);
      await viewer.getByText("Your token does not grant access to variables").waitFor();
      assert.equal(await viewer.locator("main button").count(), 0);
    }
    await viewer.context().close();
  });

  test("deleting a variable names its versions and the jobs that need it", async () => {
    await expectText("version 6, written");
    await page.getByRole("button", { name: "Delete…" }).click();
    await dialog()
      .getByText(/6 stored versions are lost permanently. New allocations of forum may not/)
      .waitFor();
    await press("Delete");
    await page.getByRole("heading", { name: "Variables" }).waitFor();
    await assert.rejects(items, /not found/);
  });
});
