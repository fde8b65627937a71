// Pasted Kubernetes manifests. The image is named by digest, so that no plan contacts a registry.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, developerToken, startCluster } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";
import { importSource } from "./source.mjs";

const secret = `apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: correct-horse}
`;

const deployment = (name, extra = "") => `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ${name}}
spec:
  selector: {matchLabels: {app: ${name}}}
  template:
    metadata: {labels: {app: ${name}}}
    spec:
      ${extra}
      containers:
        - name: main
          image: shop@sha256:${"4b".repeat(32)}
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}]
`;

const manifests =
  secret + deployment("web", "shareProcessNamespace: true") + deployment("web-admin", "priorityClassName: high");

describe("Kubernetes manifests", () => {
  let cluster, page;
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (label) => page.getByLabel(label, { exact: true });
  const storage = () => page.evaluate(() => JSON.stringify([sessionStorage, localStorage, history.state]));
  const get = (path) => call(cluster.url, "GET", path);

  before(async () => {
    cluster = await startCluster({ names: ["ams-01"] });
    page = await newPage(cluster.url, await developerToken(cluster.url));
  });

  after(async () => {
    await page?.context().close();
    await cluster?.close();
  });

  test("are told from files that embed one", async () => {
    const { isManifest } = await importSource("deploy/detect.ts");
    for (const text of [secret, `\ufeff# x\r\n---\r\n${secret}`, '{"kind":"Secret","apiVersion":"v1"}']) {
      assert.equal(isManifest(text), true, text);
    }
    for (const text of ["", `job "a" {\nx = <<E\n${secret}E\n}`, "configs:\n  a: |\n    apiVersion: v1\n"]) {
      assert.equal(isManifest(text), false, text);
    }
  });

  test("are not saved as a draft by the job editor, which links to their form", async () => {
    await page.goto(`${cluster.url}/ui/jobs/run`);
    await page.getByRole("textbox", { name: "Job file" }).fill(secret);
    assert.doesNotMatch(await storage(), /correct-horse/);
    await assert.rejects(page.waitForRequest(/jobs\/parse/, { timeout: 1500 }));

    await page.getByRole("link", { name: "Deploy Kubernetes manifests" }).click();
    await field("Manifests").fill(secret);
    await button("Convert and plan").click();
    await button("Store Secrets").waitFor();
  });

  test("are recognized in the Compose form, and errors have their line", async () => {
    await button("A Compose file").click();
    await field("Contents of compose.yml").fill(manifests);
    assert.equal(await field("Manifests").inputValue(), manifests);

    await button("Convert and plan").click();
    await page.getByText(/Line 14: .*web.*shareProcessNamespace/).waitFor();
    assert.match(browserErrors.pop(), /status of 400/);
    assert.deepEqual(await auditTab(page, "deploy-kubernetes"), []);
  });

  test("become a stack, and the value of a Secret is only in its variable", async () => {
    await field("Skip").fill("shareProcessNamespace");
    await field("Application name").fill("shop");
    const response = page.waitForResponse(/jobs\/convert/);
    await button("Convert and plan").click();
    const conversion = await (await response).json();

    await field("Differences from Kubernetes").getByText("priorityClassName").first().waitFor();
    await field("Secrets").getByText("password added").waitFor();
    assert.deepEqual(await auditTab(page, "deploy-kubernetes-review"), []);
    assert.deepEqual(await get("/v1/jobs"), []);
    assert.deepEqual(await get("/v1/vars"), []);

    await button("Run 2 jobs").click();
    await page.waitForURL(/applications\//);
    await page.getByRole("heading", { level: 1, name: "shop" }).waitFor();
    const { Source } = await get("/v1/job/web/submission");
    assert.equal(Source, conversion.Jobs.find((j) => j.Name === "web").JobHCL);
    assert.deepEqual((await get("/v1/var/secrets/login")).Items, { password: "correct-horse" });
    assert.doesNotMatch(JSON.stringify([Source, await get("/v1/job/web"), await storage()]), /correct-horse/);
  });

  test("change a stored Secret only on request", async () => {
    await page.goto(`${cluster.url}/ui/deploy?from=kubernetes`);
    await field("Manifests").fill(secret.replace("correct-horse", "other"));
    await button("Convert and plan").click();
    await page.getByText("differs from its Secret in password").waitFor();
    assert.match(browserErrors.pop(), /status of 409/);

    await field("If a stored Secret differs").selectOption("update");
    await button("Convert and plan").click();
    await field("Secrets").getByText("password changed").waitFor();
  });

  test("update only the jobs that have changed", async () => {
    await page.goto(`${cluster.url}/ui/deploy?from=kubernetes`);
    const unchanged = secret + deployment("web", "shareProcessNamespace: true");
    await field("Manifests").fill(unchanged + deployment("web-admin").replace("PASSWORD", "KEY"));
    await field("Skip").fill("shareProcessNamespace");
    await field("Application name").fill("shop");
    await button("Convert and plan").click();
    await button("Run 2 jobs").click();
    await page.waitForURL(/applications\//);
    await page.getByRole("heading", { level: 1, name: "shop" }).waitFor();

    const { Jobs } = await get("/v1/stack/shop");
    assert.deepEqual(Object.fromEntries(Jobs.map((j) => [j.ID, j.Version])), { web: 0, "web-admin": 1 });
  });
});
