// From an empty secure cluster to an HTTPS site and back from a broken version, in the browser alone. The cluster is a
// real machine with containers, an ingress and a storage pool; e2e/ui/machine starts it and runs this file.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { request } from "node:https";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { auditTab } from "./audit.mjs";
import { waitUntil } from "./cluster.mjs";
import { launch, screenshotDir, viewports } from "./screenshots.mjs";

const { DROVER_ADDR: url, DROVER_TOKEN: token, IMAGES: images, ACME_ROOT: rootFile } = process.env;
const secret = "correct horse battery staple";
const timeout = 90_000;

/** Sends a request to the site, trusting only the ACME server's root. It returns the status and the body. */
const visit = (method = "GET", body = "") =>
  new Promise((resolve) => {
    const site = { host: new URL(url).hostname, servername: "shop.test", headers: { Host: "shop.test" } };
    request({ ...site, method, ca: readFileSync(rootFile), agent: false }, async (res) =>
      resolve(`${res.statusCode} ${Buffer.concat(await res.toArray())}`),
    )
      .on("error", (e) => resolve(e.message))
      .end(body);
  });

async function expectSite(entries) {
  let response;
  const served = async () => (response = await visit()).startsWith("200 ");
  await waitUntil("the site responds", served, timeout).catch(() => {});
  assert.equal(response, `200 ${secret}\n${entries}`);
}

describe("a team runs a site without the CLI", () => {
  let browser, page;
  let failed = false;
  const pageErrors = [];
  const press = (name, within = page) => within.getByRole("button", { name, exact: true }).click();
  const follow = (name, within = page.locator("main")) => within.getByRole("link", { name }).first().click();
  const goTo = (name) => follow(name, page.getByRole("navigation", { name: "Main" }));
  const field = (label) => page.getByLabel(label, { exact: true });
  const see = (text) => page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
  const dialog = () => page.getByRole("dialog");
  const audit = async (name) => assert.deepEqual(await auditTab(page, `site-${name}`), []);
  const confirm = async (name) => {
    await press(name, dialog());
    await dialog().waitFor({ state: "hidden" });
  };

  /** Logs in on the login page of a new browser profile. */
  async function logIn(secretID) {
    const context = await browser.newContext({ viewport: viewports[1440], ignoreHTTPSErrors: true });
    context.setDefaultTimeout(timeout);
    page = await context.newPage();
    page.on("pageerror", (e) => pageErrors.push(String(e)));
    await page.goto(`${url}/ui/`);
    await page.getByLabel("Token").fill(secretID);
    await press("Log in");
    await page.getByText("Logged in as").waitFor();
  }

  /** Defines a test that builds on the previous ones. */
  const step = (name, run) =>
    test(name, async (t) => {
      if (failed) return t.skip("an earlier step failed");
      try {
        await run();
        assert.deepEqual(pageErrors, []);
      } catch (e) {
        failed = true;
        await page?.screenshot({ path: `${screenshotDir}site-failure.png`, fullPage: true });
        throw e;
      }
    });

  before(async () => {
    mkdirSync(screenshotDir, { recursive: true });
    browser = await launch([`--host-resolver-rules=MAP shop.test ${new URL(url).hostname}`]);
  });
  after(() => browser?.close());

  step("images are imported", async () => {
    await logIn(token);
    await see("Deploy your first application");
    await goTo("Images");
    for (const version of [1, 2]) {
      await press("Import image…");
      await field("Archive").setInputFiles(`${images}/guestbook-${version}.tar`);
      await confirm("Import");
      await see(`guestbook:${version}`);
    }
    await audit("images");
  });

  step("an image becomes an HTTPS site with a secret and a volume", async () => {
    await goTo("Applications");
    await follow("Deploy");
    await field("Image").fill("guestbook:1");
    await field("Port").fill("8080");
    await field("Host name").fill("shop.test");
    await field("HTTPS").selectOption("auto");
    await press("Add a secret");
    await field("Secret name").fill("GREETING");
    await field("Secret value").fill(secret);
    await field("Mount path").fill("/data");
    await field("Capacity").fill("32MiB");
    await press("Review and plan");
    await see("1 allocation will be placed");
    await press("Run");
    await expectSite("");
    const [site] = await Promise.all([page.context().waitForEvent("page"), follow(/shop\.test/)]);
    await site.getByText(secret).waitFor();
    assert.equal(site.url(), "https://shop.test/");
    await site.close();
  });

  step("a snapshot is taken between two writes", async () => {
    assert.equal(await visit("POST", "first"), "200 ");
    await goTo("Volumes");
    await follow("guestbook-data");
    await press("Take snapshot…");
    await dialog().getByLabel("Name").fill("before-upgrade");
    await confirm("Take snapshot");
    assert.equal(await visit("POST", "spam"), "200 ");
    await expectSite("first\nspam\n");
  });

  step("a broken version is deployed, and the overview shows its cause", async () => {
    await goTo("Jobs");
    await follow("guestbook");
    await follow("Edit");
    await follow("Edit job file");
    const editor = field("Job file").last();
    await page.getByRole("heading", { name: "Edit guestbook" }).waitFor();
    const file = await editor.inputValue();
    const failFast = /fail_fast += true/; // with it, the cluster would roll back before the user can
    assert.match(file, failFast);
    await editor.fill(file.replace("guestbook:1", "guestbook:2").replace(failFast, "fail_fast = false"));
    await press("Plan");
    await press("Run");
    await page.waitForURL(/jobs\/guestbook@default/);
    await goTo("Applications");
    await see("version 2 requires DATABASE_URL");
    assert.match(await visit(), /^50\d /);
  });

  step("the ingress shows the certificate, and the requests that failed", async () => {
    await goTo("Ingress");
    await page.getByRole("row", { name: /^shop\.test Issued by Pebble.* valid/ }).waitFor();
    await page.getByRole("row", { name: /^https:\/\/shop\.test .*\d ready/ }).waitFor();
    await page
      .getByRole("row", { name: /50\d GET shop\.test\// })
      .first()
      .waitFor();
    await page.locator(".traffic-figures .failed").waitFor();
    await audit("ingress");
  });

  step("the job is rolled back", async () => {
    await goTo("Jobs");
    await follow("guestbook");
    await see("version 2 requires DATABASE_URL");
    await press("Roll back…");
    await confirm("Roll back");
    // A response alone proves nothing, because a failed deployment also brings back the old version's allocations.
    await page.getByRole("region", { name: "Summary" }).getByText("guestbook:1").waitFor();
    await expectSite("first\nspam\n");
    // The next step stops the job, which discards the requests that have not been sampled yet.
    await page.getByRole("img", { name: /^Errors \(5xx\): .* peak [1-9]/ }).waitFor();
  });

  step("the snapshot is restored", async () => {
    await goTo("Volumes");
    await follow("guestbook-data");
    await press("Restore…", page.getByRole("row", { name: /^before-upgrade/ }));
    await audit("restore");
    await confirm("Stop, restore and start");
    await expectSite("first\n");
  });

  step("an image names the job that uses it, and an unused one is removed", async () => {
    await goTo("Images");
    await follow("guestbook:1");
    await press("Remove anyway…");
    await see("1 job can then no longer start allocations with it: guestbook.");
    await press("Cancel");
    await audit("image");
    await goTo("Images");
    await follow("guestbook:2");
    await page.getByRole("button", { name: /^Remove/ }).click();
    await dialog()
      .getByRole("button", { name: /^Remove/ })
      .click();
    await page.getByRole("heading", { name: "Images" }).waitFor();
    await see("guestbook:1");
    await page.getByText("guestbook:2").waitFor({ state: "detached" });
  });

  step("the job's page has the history of its usage and requests", async () => {
    await goTo("Jobs");
    await page.getByRole("row", { name: /shop\.test guestbook:1/ }).waitFor();
    await follow("guestbook");
    for (const title of ["Memory", "Requests", "Errors \\(5xx\\)"]) {
      await page.getByRole("img", { name: new RegExp(`^${title}: .* peak [1-9]`) }).waitFor();
    }
    await audit("usage");
  });

  step("a host name is added in the settings, and is no link while it lacks a certificate", async () => {
    const jobPage = page.url();
    await follow("Edit");
    await follow("Settings");
    await press("Add host name…");
    await field("Host name").fill("unknown.test");
    await press("Add host name", dialog());
    await see("Add unknown.test.");
    await page.goto(jobPage);
    await page.getByRole("region", { name: "Problem" }).getByText("unknown.test has no certificate").waitFor();
    await see("https://unknown.test has no certificate");
    await page.getByRole("link", { name: "https://shop.test" }).waitFor();
    assert.equal(await page.locator('a[href^="https://unknown.test"]').count(), 0);
    await audit("uncertified");

    await goTo("Ingress");
    await page.getByRole("link", { name: "https://shop.test" }).first().waitFor();
    assert.equal(await page.locator('a[href^="https://unknown.test"]').count(), 0);
  });

  step("the variables in the token dialog are all that the CLI needs", async () => {
    await goTo("Tokens");
    await press("Create token…");
    await field("Name").fill("pipeline");
    await press("Create token", dialog());
    const variables = await dialog().getByText("export DROVER_ADDR=").textContent();
    const drover = fileURLToPath(new URL("../../bin/drover", import.meta.url));
    const script = `${variables}\n"$0" acl token self && "$0" job status`;
    assert.match(execFileSync("/bin/sh", ["-c", script, drover], { env: {} }).toString(), /pipeline.*guestbook/s);
    await confirm("Done");
  });

  step("a viewer sees no secret on these pages, and can change nothing", async () => {
    await goTo("Tokens");
    await press("Create token…");
    await field("Name").fill("vera");
    await field("Policy").selectOption("viewer");
    await press("Create token", dialog());
    const viewer = await page.locator(".copyable code").first().textContent();
    await page.context().close();
    await logIn(viewer);
    const responses = [];
    page.on("requestfinished", (r) =>
      responses.push(
        r
          .response()
          .then((res) => res.text())
          .catch(() => ""),
      ),
    );
    for (const [path, text] of [
      ["", /applications? on/],
      ["images", "guestbook:1"],
      ["images/guestbook:1", "guestbook-1.tar"],
      ["deploy", "Deploying requires submit-job"],
      ["jobs/guestbook@default", "listening on port 8080"],
      ["jobs/run?job=guestbook@default", "Running a job requires submit-job"],
      ["variables", /variables/i],
      ["volumes", "guestbook-data"],
      ["volumes/guestbook-data@default", "before-upgrade"],
      ["ingress", "Issued by Pebble"],
      ["tokens", "Listing tokens requires acl:read"],
      ["audit", "nomad/jobs/guestbook"],
    ]) {
      await page.goto(`${url}/ui/${path}`);
      await see(text);
      await page.getByText("Logged in as vera").waitFor();
      assert.ok(!(await page.content()).includes(secret), path);
      // Every button that changes something opens a dialog, except for Run.
      const changes = page.locator("main button:enabled, main a.btn").filter({ hasText: /…$|^(Run|Plan|Edit|Deploy)/ });
      await waitUntil(`/ui/${path} offers no change`, async () => (await changes.count()) === 0);
    }
    assert.ok(responses.length > 0 && !(await Promise.all(responses)).some((text) => text.includes(secret)));
    for (const [method, path] of [
      ["GET", "var/nomad/jobs/guestbook"],
      ["DELETE", "job/guestbook"],
    ]) {
      assert.equal(
        (await page.request.fetch(`${url}/v1/${path}`, { method, headers: { "X-Drover-Token": viewer } })).status(),
        403,
      );
    }
  });
});
