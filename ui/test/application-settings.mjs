// The Settings and Data tabs of applications, as developer@shop.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { startApplications } from "./applications-data.mjs";
import { auditDialog, auditTab } from "./audit.mjs";
import { call, developerToken, runJob, waitUntil } from "./cluster.mjs";
import { newPage } from "./fixtures.mjs";
import { importSource } from "./source.mjs";

test("the values of templates are listed with their variables", async () => {
  const { envValuesOf } = await importSource("apps/envvalues.ts");
  const Templates = [
    '{{ with nomadVar "app/db" }}USER={{ .user }}\nURL=db?ssl=1{{ end }}',
    '{{ droverSecretEnv "extra" true "extra" "MAYBE" "k" }}{{ droverSecretEnvAll "extra" true "" }}',
    '{{ droverSecretEnv "unused" false "unused" }}',
  ].map((EmbeddedTmpl) => ({ EmbeddedTmpl, Envvars: true }));
  const values = envValuesOf({ ID: "j", TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Templates }] }] });
  const got = values.map((v) => `${v.name}:${v.source.paths}`);
  assert.deepEqual(got, ["USER:app/db", "URL:app/db", "MAYBE:extra", ":extra"]);
});

test("a value that is masked, or replaces or looks like a secret, is stored as one", async () => {
  const { storesSecret } = await importSource("apps/envvalues.ts");
  const url = (password, host = "db") => `postgres://u:${password}@${host}/x`;
  const reference = `$\{secret.env.PASSWORD}`;
  for (const [name, old, value, want] of [
    ["THEME", "light", "dark", false],
    ["API_TOKEN", "old", "new", true],
    ["URL", "postgres://db/x", url("new"), true],
    ["URL", url("old"), "postgres://db/x", true],
    ["FLAGS", `--auth ${reference}`, "--auth new", true],
    ["URL", url(reference), url(reference, "db2"), false],
  ]) {
    assert.equal(storesSecret({ name, source: { kind: "plain", value: old } }, value), want, `${old} to ${value}`);
  }
});

describe("the settings and data of an application", () => {
  let cluster, page;
  const failures = [];
  before(async () => {
    cluster = await startApplications(["shop", "blog", "search"], { names: ["ams-01"] });
    page = await newPage(cluster.url, cluster.developer);
    page.on("response", async (r) => {
      if (r.status() === 403) failures.push(`refused: ${r.url()}`);
      if ((await r.text().catch(() => "")).includes("not-for-pages")) failures.push(`a secret in ${r.url()}`);
    });
  });
  after(async () => {
    await page?.context().close();
    await cluster?.close();
  });

  const open = (name, tab, on = page) => on.goto(`${cluster.url}/ui/applications/${name}@shop/${tab}`);
  const get = (path) => call(cluster.url, "GET", `/v1/${path}?namespace=shop`);
  const dialog = () => page.locator("dialog[open]");
  const expectText = (text) => page.locator("main").getByText(text).first().waitFor();
  const envFilePath = async (job) => /nomad\/jobs\/[\w/-]+/.exec(JSON.stringify(await get(`job/${job}`)))[0];
  const envFile = async (job) => (await get(`var/${await envFilePath(job)}`)).Items;

  async function submit(button, fields = {}) {
    await page.getByRole("button", { name: button }).first().click();
    for (const [label, value] of Object.entries(fields)) await dialog().getByLabel(label, { exact: true }).fill(value);
    await dialog().locator(".btn.primary").click();
  }
  const deployed = (summary) => expectText(`${summary}. The release has been deployed.`);

  test("the Settings tab and its dialogs are accessible", async () => {
    await open("shop", "settings");
    await expectText("SESSION_KEY");
    assert.deepEqual(await auditTab(page, "application-settings"), []);

    const buttons = { add: "Add value…", change: "Change… SESSION_KEY", remove: "Remove… SESSION_KEY" };
    for (const [name, label] of Object.entries(buttons)) {
      assert.deepEqual(await auditDialog(page, `application-value-${name}`, label), []);
    }
  });

  test("a host name is added and removed, and another application's is refused", async () => {
    const allocations = async () => (await get("job/shop/allocations")).map((a) => a.ID).sort();
    const running = await allocations();
    await open("shop", "settings");
    await expectText("The next apply overrides");
    await submit("Add host name…", { "Host name": "blog.example.com" });
    await dialog().getByRole("alert").getByText(/of job "blog"\. Remove it there/).waitFor();
    await dialog().getByText("The next apply overrides").waitFor();
    assert.deepEqual(await auditTab(page, "application-host"), []);

    await dialog().getByLabel("Host name").fill("store.example.com");
    await dialog().locator(".btn.primary:enabled").waitFor();
    await page.keyboard.press("Enter");
    await deployed("Add store.example.com");
    await submit("Remove… shop.example.com");
    await deployed("Remove shop.example.com");
    const web = (await get("job/shop")).TaskGroups.find((g) => g.Name === "web");
    assert.deepEqual(web.Services.flatMap((s) => s.Ingress?.Hosts ?? []), ["store.example.com"]);
    assert.deepEqual(await allocations(), running);
  });

  test("removing a host name warns about replacing the replicas if a health check sends one", async (t) => {
    const service = {
      Name: "notes",
      Ingress: { Hosts: ["notes.example.com", "memo.example.com"], TLS: "off" },
      Checks: [{ Type: "http", Path: "/", Interval: 10e9, Timeout: 2e9, Header: { Host: ["notes.example.com"] } }],
    };
    await runJob(cluster.url, "notes", { namespace: "shop", service, count: 0 });
    const alone = {
      Name: "pad",
      Ingress: { Hosts: ["pad.example.com"], TLS: "off" },
      Checks: [{ ...service.Checks[0], Header: { Host: ["pad.example.com"] } }],
    };
    await runJob(cluster.url, "pad", { namespace: "shop", service: alone, count: 0 });

    // The dialog plans the job, which needs host access with the fake driver.
    const tab = await newPage(cluster.url, await developerToken(cluster.url));
    t.after(() => tab.context().close());
    for (const [name, host, text] of [
      ["notes", "notes", "the replicas are replaced"],
      ["notes", "memo", "Nothing restarts"],
      ["pad", "pad", "Nothing restarts"], // the check keeps the last name
      ["blog", "blog", "Nothing restarts"],
    ]) {
      await open(name, "settings", tab);
      await tab.getByRole("button", { name: `Remove… ${host}.example.com` }).click();
      await tab.locator("dialog[open]").getByText(text).waitFor();
      await tab.keyboard.press("Escape");
    }
  });

  test("a change of a value warns if its process is unavailable meanwhile", async () => {
    for (const button of ["Change… THEME", "Change… ADMIN_PASSWORD", "Remove… THEME", "Add value…"]) {
      await open("blog", "settings");
      await page.getByRole("button", { name: button }).click();
      await dialog().getByText("blog is unavailable while it is replaced.").waitFor();
      await page.keyboard.press("Escape");
    }

    await open("shop", "settings");
    await page.getByRole("button", { name: "Add value…" }).click();
    await dialog().getByLabel("Process").selectOption({ label: "db" });
    await dialog().getByText("db is unavailable while it is replaced.").waitFor();

    await dialog().getByLabel("Process").selectOption({ label: "web" }); // it has three replicas
    await dialog().getByText(/unavailable while|Checking for downtime|Cannot tell/).waitFor({ state: "detached" });
    await page.keyboard.press("Escape");
  });

  test("secrets and plain values change one at a time", async () => {
    await open("blog", "settings");
    await submit("Remove… SMTP_URL");
    await expectText("Remove SMTP_URL. The release");
    await submit("Change… ADMIN_PASSWORD", { "New value": "not-for-pages-2" });
    await expectText("Change ADMIN_PASSWORD. The release");
    await submit("Add value…", { Name: "API_KEY", Value: "not-for-pages-3" });
    await expectText("Add API_KEY. The release");
    assert.deepEqual(await envFile("blog"), { ADMIN_PASSWORD: "not-for-pages-2", API_KEY: "not-for-pages-3" });

    await submit("Change… THEME", { "New value": "green" });
    await expectText("Change THEME. The release");
    assert.deepEqual((await get("job/blog")).TaskGroups[0].Tasks[0].Env, { THEME: "green" });

    await page.getByRole("button", { name: "Change… THEME" }).click();
    await dialog().getByLabel("New value").fill("https://u:not-for-pages-5@themes");
    await dialog().getByText("It is stored as a secret").waitFor();
    assert.doesNotMatch(await dialog().innerText(), /not-for-pages/);
    await dialog().locator(".btn.primary").click();
    await waitUntil("it is a secret", async () => (await envFile("blog")).THEME === "https://u:not-for-pages-5@themes");
    assert.doesNotMatch(JSON.stringify(await get("job/blog")), /not-for-pages/);
  });

  test("a Kubernetes secret changes in its variable", async () => {
    await open("search", "settings");
    assert.deepEqual(await auditDialog(page, "application-variable", "Change… API_KEY"), []);
    await submit("Change… API_KEY", { "New value": "not-for-pages-4" });
    await expectText("The value is stored");
    assert.deepEqual(await auditTab(page, "application-environment"), []);
    assert.deepEqual((await get("var/secrets/search")).Items, { "api-key": "not-for-pages-4" });
  });

  test("the Data tab shows mounts, snapshots and the missing backup", async () => {
    await open("shop", "data");
    await expectText("in db at /var/lib/postgresql/data");
    await expectText("Backups are not set up");
    await page.getByRole("cell", { name: "before release v2", exact: true }).waitFor();
    assert.deepEqual(await auditDialog(page, "application-snapshot", "Take snapshot…"), []);
    await submit("Take snapshot…", { "Name (optional)": "friday" });
    await waitUntil("it is listed", () => page.getByRole("cell", { name: "friday" }).count());
    assert.deepEqual(await auditTab(page, "application-data"), []);
    assert.deepEqual(failures, []);
  });

  test("a viewer sees the settings, but cannot change them", async (t) => {
    const tab = await newPage(cluster.url, cluster.viewer);
    t.after(() => tab.context().close());
    await open("blog", "settings", tab);
    await tab.getByText("not available to your token").waitFor();
    assert.equal(await tab.locator(".app-settings :is(button:enabled, a.btn)").count(), 0);
  });
});
