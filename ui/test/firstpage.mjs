// The first page with applications of every kind, and the Deploy page for a developer of one namespace.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { startApplications } from "./applications-data.mjs";
import { auditTab } from "./audit.mjs";
import { call, runJob, waitUntil } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";
import { viewports } from "./screenshots.mjs";
import { scale } from "./speed.mjs";

describe("the first page", () => {
  let cluster, admin, developer;
  const visit = (tab, path = "") => tab.goto(`${cluster.url}/ui/${path}`);
  const list = (tab) => tab.getByRole("region", { name: "Applications" });
  const names = (tab) => list(tab).locator("a.name").allInnerTexts();
  const button = (tab, name) => tab.getByRole("button", { name, exact: true });
  const failedRequests = () => browserErrors.filter((e) => e.includes(`${cluster.url}/`));

  before(async () => {
    cluster = await startApplications(["shop", "staging", "blog", "payments"], { names: ["ams-01"] });
    [admin, developer] = await Promise.all([newPage(cluster.url), newPage(cluster.url, cluster.developer)]);
  });

  after(async () => {
    await admin?.context().close();
    await developer?.context().close();
    await cluster?.close();
  });

  test("shows a developer the problems and applications of their namespace", async () => {
    await visit(developer);
    await developer.getByRole("heading", { name: "1 problem, 1 application affected" }).waitFor();
    assert.deepEqual(await names(developer), ["payments", "blog", "shop"]);
    await list(developer)
      .getByRole("row", { name: /^blog (shop )?running blog\.example\.com v1 newer image .* ago by ci$/ })
      .waitFor();
    assert.deepEqual(await auditTab(developer, "first-page"), []);

    await developer.getByRole("region", { name: "Problems" }).getByRole("link", { name: "payments" }).first().click();
    await developer.waitForURL(/applications\/payments@shop/);
    assert.deepEqual(failedRequests(), []);
  });

  test("keeps the applications on the first screen, however many problems there are", async () => {
    const jobs = ["a", "b", "c", "d", "e"].map((name) => `large-${name}`);
    await Promise.all(jobs.map((id) => runJob(cluster.url, id, { memory: 400_000 })));
    await visit(admin);
    await admin.getByRole("heading", { name: "6 problems, 6 applications affected" }).waitFor();
    for (const size of [viewports[390], { width: 1440, height: 900 }]) {
      await admin.setViewportSize(size);
      const { y } = await list(admin).locator("tbody tr").first().boundingBox();
      assert.ok(y < size.height - 150, `the first application is at ${y} px`);
    }

    await admin.getByRole("button", { name: /^Show 3 more problems/ }).click();
    await admin.getByRole("heading", { name: /^large-e/ }).waitFor();
    await Promise.all(jobs.map((id) => call(cluster.url, "DELETE", `/v1/job/${id}?purge=true`)));
  });

  test("lists warnings below the applications, and counts them at the top", async () => {
    await visit(admin);
    const warnings = admin.getByRole("region", { name: "Warnings" });
    await button(admin, /^\d warnings?$/).click();
    assert.ok((await warnings.boundingBox()).y > (await list(admin).boundingBox()).y);
  });

  test("tells production from staging on a phone, as the other lists do", async () => {
    await admin.setViewportSize(viewports[390]);
    for (const path of ["", "jobs", "services", "volumes", "variables"]) {
      await visit(admin, path);
      await admin.locator("tbody td:has(a.name) small:visible", { hasText: "staging" }).first().waitFor();
    }
    await admin.setViewportSize(viewports[1440]);
    await visit(admin, "jobs/shop@staging");
    await waitUntil("the title names the namespace", async () => (await admin.title()).startsWith("shop (staging)"));
  });

  test("Variables marks the current env files", async () => {
    await visit(admin, "variables?search=jobs/shop/&namespace=shop");
    const rows = admin.getByRole("row", { name: /^Env file of shop/ });
    await rows.first().waitFor();
    const job = JSON.stringify(await call(cluster.url, "GET", "/v1/job/shop?namespace=shop"));
    const marks = (await rows.allInnerTexts()).map((text) => {
      assert.equal(text.includes("current"), job.includes(/v-\w{10}/.exec(text)[0]), text);
      return text.includes("current");
    });
    assert.equal(new Set(marks).size, 2);
    assert.deepEqual(await auditTab(admin, "variables-env-files"), []);
  });

  test("lets a developer deploy from each input, and then shows the application", async () => {
    const image = "registry.example.com/acme/notes:1";
    const file = `job "from-file" {\n task "t" {\n  driver = "docker"\n  config { image = "${image}" }\n }\n}`;
    const inputs = [
      ["An image", "notes", "Image", image, "Review and plan"],
      ["A Compose file", "app", "Contents of compose.yml", `services:\n  web: {image: "${image}"}`, "Convert and plan"],
      ["A job file", "from-file", "Job file", file, "Plan"],
    ];
    for (const [source, name, label, text, plan] of inputs) {
      await visit(developer);
      await developer.getByRole("link", { name: "Deploy", exact: true }).click();
      await button(developer, source).click();
      await developer.getByLabel(label, { exact: true }).last().fill(text);
      await button(developer, plan).click();
      await button(developer, "Run").click();
      await developer.waitForURL(new RegExp(`applications/.*${name}@shop`));
      await developer.getByRole("heading", { level: 1, name }).waitFor();
    }
    assert.deepEqual(failedRequests(), []);
  });

  test("keeps its problems if the applications cannot be listed", async (t) => {
    const json = { Code: "internal", Message: "it broke" };
    await developer.route(/v1\/applications/, (route) => route.fulfill({ status: 501, json }));
    t.after(() => developer.goto("about:blank"));

    await visit(developer);
    await list(developer).getByText("Reason: it broke.").waitFor();
    await developer.getByRole("heading", { name: /^payments/ }).waitFor();
  });

  test("stays quick and searchable with 500 applications", async (t) => {
    const total = (await call(cluster.url, "GET", "/v1/applications?namespace=*")).length;
    const ids = Array.from({ length: 500 - total }, (_, i) => `site-${String(i).padStart(3, "0")}`);
    // A busy machine cannot serve hundreds of new connections before they time out.
    while (ids.length > 0) await Promise.all(ids.splice(0, 25).map((id) => runJob(cluster.url, id, { count: 0 })));

    const timed = async (what, limit, step) => {
      const start = Date.now();
      await step();
      const took = Date.now() - start;
      t.diagnostic(`${what}: ${took} ms`);
      assert.ok(took < scale(limit), `${what} took ${took} ms`);
    };

    await timed("loading", 4_000, async () => {
      await visit(admin, "?namespace=*");
      await list(admin).getByText("1–50 of 500").waitFor();
    });
    await button(admin, "Next").click();
    await list(admin).getByText("51–100 of 500").waitFor();
    assert.equal((await names(admin)).length, 50);

    await timed("searching", 2_000, async () => {
      await admin.getByRole("searchbox", { name: "Search applications" }).fill("SITE-477");
      await list(admin).getByText("1 match", { exact: true }).waitFor();
    });
    await admin.reload();
    await list(admin).getByText("1 match", { exact: true }).waitFor();
    assert.deepEqual(await names(admin), ["site-477"]);
  });

  test("lists a favorite first, also one that was chosen as a job", async () => {
    await admin.evaluate(() => localStorage.setItem("drover.pinned", "default/site-400\nshop/shop-report\nshop/gone"));
    await visit(admin, "?namespace=*");
    await list(admin).getByRole("img", { name: "Favorite" }).first().waitFor();
    const shown = await names(admin);
    assert.deepEqual(shown.slice(0, 2).sort(), ["shop", "site-400"]);
    assert.equal(await list(admin).getByRole("row", { name: /^shop (Favorite )?shop/ }).count(), 1);
  });
});
