// Seeds a cluster that simulates containers with applications of every kind, through the CLI.
// `node test/applications-data.mjs [name…]` runs such a cluster until it is interrupted.
import { fileURLToPath } from "node:url";
import { call, startCluster, tokens, waitUntil } from "./cluster.mjs";
import { openWorkspace } from "./workspace.mjs";

const registry = "registry.example.com/acme";
const quickly = "update_config: {monitor: 200ms, parallelism: 3}";

const shopProject = (version, host, replicas) => `name: shop
x-app: &app
  image: ${registry}/shop:${version}
  env_file: shop.env
  environment: {LOG_LEVEL: info, CURRENCY: EUR}
  depends_on: [db]
  deploy: {${quickly}}
services:
  web:
    <<: *app
    restart: always
    deploy: {replicas: ${replicas}, ${quickly}}
    x-drover: {hosts: [${host}], tls: manual, port: 8080, before: bin/migrate}
  worker: {<<: *app, restart: always, command: bin/worker}
  report:
    <<: *app
    command: bin/report
    x-drover: {schedule: "0 3 * * *"}
  db:
    image: ${registry}/postgres:17
    restart: always
    deploy: {${quickly}}
    volumes: [data:/var/lib/postgresql/data]
volumes:
  data:
    x-drover: {capacity: 64MiB}
`;

const shopEnv = (key) => `DATABASE_URL=postgres://shop:not-for-pages@db/shop\nSESSION_KEY=not-for-pages-${key}\n`;

const docsProject = (version) => `name: docs
services:
  web:
    image: ${registry}/docs:${version}
    restart: always
    deploy: {${quickly}}
    environment: {SEARCH_URL: "http://search:8080"}
    x-drover: {hosts: [docs.example.com], tls: manual, port: 8080}
`;

const deployment = (name, image) => `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ${name}}
spec:
  replicas: 2
  selector: {matchLabels: {app: ${name}}}
  template:
    metadata: {labels: {app: ${name}}}
    spec:
      containers:
        - name: main
          image: ${registry}/${image}
          env:
            - {name: INDEX, value: products}
            - {name: API_KEY, valueFrom: {secretKeyRef: {name: search, key: api-key}}}
`;

const searchManifests = `apiVersion: v1
kind: Secret
metadata: {name: search}
stringData: {api-key: not-for-pages}
${deployment("search-api", "search:1.8")}${deployment("search-indexer", "search-worker:1.8")}---
apiVersion: batch/v1
kind: CronJob
metadata: {name: search-report}
spec:
  schedule: "30 4 * * 1"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: main, image: "${registry}/search:1.8", command: [bin/report]}]
`;

const metricsJob = `job "metrics" {
  type = "system"

  task "exporter" {
    driver = "docker"
    config {
      image = "${registry}/node-exporter:1.9"
    }
    env {
      INTERVAL = "15s"
    }
  }
}
`;

/** The functions that create each application. */
const seeders = {
  /** A Compose project with three releases and a finished run of its scheduled command. */
  async shop({ write, drover }, { ci, developer }) {
    const release = async (version, key, replicas, token) => {
      write({ "shop/compose.yml": shopProject(version, "shop.example.com", replicas), "shop/shop.env": shopEnv(key) });
      await drover("apply -f shop --namespace shop --wait", token);
    };
    await release("2.3.0", 1, 2, developer);
    await release("2.4.0", 1, 2, ci);
    await release("2.4.1", 2, 3, ci);
    await drover("job periodic force shop-report --namespace shop", developer);
  },

  /** The same project, in another namespace. */
  async staging({ write, drover }, { ci }) {
    write({ "staging/compose.yml": shopProject("2.5.0", "staging.example.com", 1), "staging/shop.env": shopEnv(0) });
    await drover("apply -f staging --namespace staging --wait", ci);
  },

  /** Two releases by `drover deploy`, with an env file and a volume. A newer image exists. */
  async blog({ write, drover }, { ci, developer }, cluster) {
    write({ "blog.env": "ADMIN_PASSWORD=not-for-pages\nSMTP_URL=smtp://blog:not-for-pages@mail\n" });
    const site = "--port 8080 --host blog.example.com --tls manual --env THEME=light --env-file blog.env";
    const volume = "--volume /content --volume-size 64 --snapshot blog-data";
    await drover(`deploy ${registry}/blog:5.1 --name blog --namespace shop ${site} ${volume}`, developer);
    await drover(`deploy ${registry}/blog:5.2 --name blog --namespace shop --env THEME=dark`, ci);

    await cluster.send(`push ${registry}/blog:5.2`);
    await drover("image outdated --namespace shop");
  },

  /** A stack of Kubernetes manifests. */
  async search({ write, drover }, { developer }) {
    write({ "search/search.yaml": searchManifests });
    await drover("apply -f search --stack search --namespace shop --wait", developer);
  },

  /** A stack that follows Git, with two commits. */
  async docs({ commit, drover, repository }) {
    await commit("Add the documentation site", { "docs/compose.yml": docsProject("1.0") });
    await drover(`stack follow docs ${repository} --insecure --path docs --policy developer@shop`);
    await drover("stack sync docs --namespace shop");
    await commit("Publish the guide to returns", { "docs/compose.yml": docsProject("1.1") });
    await drover("stack sync docs --namespace shop");
  },

  /** A system job from a job file. */
  async metrics({ write, drover }) {
    write({ "metrics.hcl": metricsJob });
    await drover("job run metrics.hcl");
  },

  /** An application that crashes until it has the setting PAYMENT_KEY. */
  async payments({ drover }, { ci }, { url }) {
    await drover(`deploy ${registry}/payments:3.0 --name payments --namespace shop --port 8080 --detach`, ci);
    const explained = async () => (await call(url, "GET", "/v1/overview?namespace=shop")).Problems.some((p) => p.Tail);
    await waitUntil("the crash is reported", explained, 60_000);
  },

  /** A stack without jobs, because its first commit is rejected. */
  async wiki({ commit, drover, repository }) {
    await commit("Add the wiki", { "wiki/compose.yml": "services:\n  web: {restart: always}\n" });
    await drover(`stack follow wiki ${repository} --insecure --path wiki --policy developer@shop`);
    const rejected = async () => (await drover("stack status wiki --namespace shop").catch(String)).includes("rejected");
    await waitUntil("the commit is rejected", rejected, 60_000);
  },
};

export const healthy = ["shop", "staging", "blog", "search", "docs", "metrics"];
export const broken = ["payments", "wiki"];

/**
 * Starts a cluster with the named applications. The result also has the workspace, and the secrets of the tokens
 * developer (developer@shop), viewer and ci. seed adds more applications.
 */
export async function startApplications(applications = healthy, options = {}) {
  const cluster = await startCluster({ containers: true, ...options });
  const workspace = await openWorkspace(cluster.url);
  const close = () => cluster.close().finally(workspace.close);

  try {
    for (const Name of ["shop", "staging"]) await call(cluster.url, "PUT", `/v1/namespace/${Name}`, { Name });
    const users = {
      developer: await workspace.token("developer", "developer@shop"),
      ci: await workspace.token("ci", "ci@shop", "ci@staging"),
      viewer: await workspace.token("viewer", "viewer"),
    };
    const seed = (names) => Promise.all(names.map((name) => seeders[name](workspace, users, cluster)));

    // Both stacks from Git commit to one repository, so the broken applications come afterwards.
    await seed(applications.filter((name) => !broken.includes(name)));
    await seed(applications.filter((name) => broken.includes(name)));
    return { ...cluster, ...users, workspace, seed, close };
  } catch (e) {
    await close();
    throw e;
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const names = process.argv.slice(2);
  const cluster = await startApplications(names.length > 0 ? names : [...healthy, ...broken]);
  console.log(`export DROVER_ADDR=${cluster.url} DROVER_TOKEN=${tokens.get(cluster.url)}`);
  console.log(`export DEVELOPER_TOKEN=${cluster.developer} VIEWER_TOKEN=${cluster.viewer}`);
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, cluster.close);
}
