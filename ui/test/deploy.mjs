// The first steps in an empty cluster: adding a node, and deploying an image or a Compose file. These nodes run no
// containers; journey.mjs covers that. Images are named by digest, so that no plan contacts a registry.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before, describe, test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, startCluster, submit } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";

const image = `registry.example.com/team/shop@sha256:${"4b".repeat(32)}`;

describe("an empty cluster", () => {
  let cluster, page;
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (label) => page.getByLabel(label, { exact: true });
  const audit = async (name) => assert.deepEqual(await auditTab(page, name), []);

  before(async () => {
    cluster = await startCluster({ names: ["ams-01"] });
    page = await newPage(cluster.url);
  });

  after(async () => {
    await page?.context().close();
    await cluster?.close();
  });

  test("a node joins with the command from the dialog, which shows it arriving", async () => {
    await page.goto(`${cluster.url}/ui/`);
    await page.getByRole("link", { name: "Deploy", exact: true }).waitFor();
    await audit("overview-empty");
    await page.goto(`${cluster.url}/ui/clients`);
    await button("Add a node…").click();
    await field("Role").selectOption("Worker");
    await button("Create join command").click();
    await page.getByText("Waiting for the node").waitFor();
    const command = await page.locator(".copyable code").textContent();
    const [, server, token] = /^drover join (\S+) --token (\S+) --service$/.exec(command);
    await cluster.send(`join ams-02 ${server} ${token}`);
    await page.getByText("ams-02 has joined and is ready").waitFor();
    assert.equal(await page.getByText("ams-01 has joined").count(), 0);
    await audit("add-node");
    await button("Done").click();
  });

  test("the form marks what is missing or invalid", async () => {
    await page.goto(`${cluster.url}/ui/deploy`);
    await field("Host name").fill("https://shop.example.com/");
    await button("Review and plan").click();
    for (const text of ["Enter an image", "Enter a port", "Enter only a name"]) await page.getByText(text).waitFor();
    await audit("deploy-invalid");
  });

  test("an image becomes a job, and its secret is stored only by Run and only in a variable", async () => {
    const setting = 'a "quoted" ${value} <b>';
    await field("Image").fill(image);
    await field("Port").fill("8080");
    await field("Host name").fill("shop.example.com");
    await field("Mount path").fill("/data");
    await button("Add value").click();
    await field("Name").fill("MOTTO");
    await field("Value").fill(setting);
    await button("Add a secret").click();
    await field("Secret name").fill("DB_PASSWORD");
    await field("Secret value").fill("correct-horse");
    await page.getByLabel("Keep a replica").check();
    await page.locator("pre.output").getByText("singleton = true").waitFor();
    await audit("deploy");
    await field("HTTPS").selectOption("off"); // this cluster has no ACME server
    await button("Review and plan").click();
    await button("Back to the form").click();
    await button("Review and plan").click();
    await button("Run").waitFor();
    assert.deepEqual(await call(cluster.url, "GET", "/v1/vars"), []);
    await button("Run").click();
    await page.waitForURL(/applications\/.*shop@default/);

    const job = await call(cluster.url, "GET", "/v1/job/shop");
    assert.deepEqual(job.TaskGroups[0].Tasks[0].Env, { MOTTO: setting, DB_PASSWORD: "${secret.app.DB_PASSWORD}" });
    assert.deepEqual(job.TaskGroups[0].Networks, [{ Mode: "bridge" }]);
    assert.equal(job.TaskGroups[0].Services[0].PortLabel, "8080");
    assert.equal(job.TaskGroups[0].Volumes.data.Source, "shop-data");
    const { Items } = await call(cluster.url, "GET", "/v1/var/nomad/jobs/shop");
    assert.deepEqual(Items, { DB_PASSWORD: "correct-horse" });
    const stored = await page.evaluate(() => JSON.stringify([sessionStorage, localStorage]));
    const { Source } = await call(cluster.url, "GET", "/v1/job/shop/submission");
    assert.doesNotMatch(stored + Source, /correct-horse/);
  });

  test("the port is published only on request", async () => {
    await page.goto(`${cluster.url}/ui/deploy?image=${image}`);
    await field("Port").fill("5432");
    const file = page.locator("pre.output");
    await file.getByText('port = "5432"').waitFor();
    assert.doesNotMatch(await file.textContent(), /port "http"/);
    await page.getByLabel("Publish on the node").check();
    await file.getByText("to = 5432").waitFor();
    await field("Replicas").fill("3");
    await file.getByText("count = 3").waitFor();
  });

  test("a local host name orders no certificate, and the commands reach the job file", async () => {
    await field("Host name").fill("notes.internal");
    await field("Command").fill("bin/worker --queue 'a b'");
    await field("Run before deploying").fill("bin/migrate");
    const file = page.locator("pre.output");
    await file.getByText('command = "bin/migrate"').waitFor();
    await file.getByText('["--queue", "a b"]').waitFor();
    await page.getByText("No certificate is ordered for notes.internal").waitFor();
    assert.doesNotMatch(await file.textContent(), /tls|redirect/);
  });

  test("the form replaces neither an existing job nor an existing variable", async () => {
    await page.goto(`${cluster.url}/ui/deploy?image=${image}`);
    await page.getByText("The job shop exists.").waitFor();
    await button("Review and plan").click();
    await page.getByText('job "shop" already exists').waitFor();
    assert.match(browserErrors.pop(), /status of 409/);
    await button("Back to the form").click();

    await call(cluster.url, "PUT", "/v1/var/nomad/jobs/store", { Items: { KEY: "kept" } });
    await field("Application name").fill("store");
    await button("Add a secret").click();
    await field("Secret name").fill("OTHER");
    await button("Review and plan").click();
    await page.getByText('variable "nomad/jobs/store" already exists').waitFor();
    assert.match(browserErrors.pop(), /status of 409/);
    await button("Back to the form").click();
  });

  test("a Compose file becomes a job, with notes about what differs", async () => {
    const compose = `services:\n  web:\n    image: ${image}\n    environment:\n      MODE: \${MODE}\n`;
    await button("A Compose file").click();
    await field("Application name").fill("blog");
    await field("Contents of compose.yml").fill(`${compose}    env_file: web.env\n`);
    await button("Convert and plan").click();
    await page.getByText("web.env_file refers to another file").waitFor();
    assert.match(browserErrors.pop(), /status of 400/);
    await audit("deploy-compose");
    await field("Contents of compose.yml").fill(compose);
    await button("Convert and plan").click();
    await page.getByText("no value for MODE").waitFor();
    await button("Run").waitFor();
    await audit("deploy-review");
    await button("Run").click();
    await page.waitForURL(/applications\/.*blog@default/);
    assert.equal((await call(cluster.url, "GET", "/v1/job/blog")).TaskGroups[0].Tasks[0].Config.image, image);
  });

  test("a Compose file does not replace a job", async () => {
    await page.goto(`${cluster.url}/ui/deploy`);
    await button("A Compose file").click();
    await field("Contents of compose.yml").fill(`name: blog\nservices:\n  other:\n    image: ${image}\n`);
    await button("Convert and plan").click();
    await page.getByText('job "blog" already exists').waitFor();
    assert.match(browserErrors.pop(), /status of 409/);
  });

  test("a new tag changes one task, and keeps the scaled count and the job file", async (t) => {
    const registry = createServer((_, res) => res.writeHead(404).end()).listen(0, "127.0.0.1");
    await once(registry, "listening");
    t.after(() => registry.close());
    const repository = `127.0.0.1:${registry.address().port}/app`;
    const task = (name) => `task "${name}" {\ndriver = "fake"\nconfig { image = "${repository}:1" }\n}\n`;
    await submit(cluster.url, `# ours\njob "pair" {\ngroup "g" {\n${task("a")}${task("b")}}\n}\n`);
    await call(cluster.url, "PUT", "/v1/job/pair/scale", { Target: { Group: "g" }, Count: 2 });

    await page.goto(`${cluster.url}/ui/jobs/pair@default`);
    await button("More actions").click();
    await button("Change image tag…").click();
    const dialog = page.getByRole("dialog");
    await dialog.getByRole("combobox").selectOption("g/b");
    await dialog.getByText("does not exist in the registry").waitFor(); // the current tag is resolved again
    await dialog.getByRole("textbox").fill("2");
    await dialog.locator(".plan").getByText(`${repository}:2`).waitFor();
    await audit("image-tag");
    await button("Deploy").click();
    await dialog.waitFor({ state: "hidden" });
    browserErrors.splice(0, Infinity, ...browserErrors.filter((e) => !/status of 400.*jobs\/pin/.test(e)));

    const [group] = (await call(cluster.url, "GET", "/v1/job/pair")).TaskGroups;
    assert.deepEqual([group.Count, ...group.Tasks.map((x) => x.Config.image.at(-1))], [2, "1", "2"]);
    const { Source } = await call(cluster.url, "GET", "/v1/job/pair/submission");
    assert.match(Source, /# ours.*app:1.*app:2.*count = 2/s);
  });

  test("any text survives the generated job file", async () => {
    const values = ["${a}", "$${a}", "$$${a}", "%{if x}", "%%{", "$%{", "$", '"}\njob "x" {', "\\", "\\u0041"];
    values.push("\b\f\r\t\x7f", "a\u2028b", "héllo 🐑", "$&", "<<EOT", "# no comment", "");
    const env = values.map((value, i) => [`V${i}`, value]);
    const request = { Name: "a", Settings: { Image: image, Env: Object.fromEntries(env) } };
    const { Submission } = await call(cluster.url, "PUT", "/v1/jobs/generate?namespace=office", request);
    const job = await call(cluster.url, "PUT", "/v1/jobs/parse", { JobHCL: Submission.Source });
    assert.deepEqual(job.TaskGroups[0].Tasks[0].Env, Object.fromEntries(env));
    assert.equal(job.Namespace, "office");
  });
});
