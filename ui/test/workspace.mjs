// What a team has on a laptop: a directory of files, the CLI, and a Git repository that the cluster can fetch.
import { execFile, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { call, tokens } from "./cluster.mjs";

const program = fileURLToPath(new URL("../../bin/drover", import.meta.url));
const run = promisify(execFile);

/** Serves the repositories below a directory with Git's HTTP protocol. */
function gitServer(root) {
  return createServer(async (req, res) => {
    const { pathname, search } = new URL(req.url, "http://git");
    const env = {
      PATH: process.env.PATH,
      GIT_PROJECT_ROOT: root,
      GIT_HTTP_EXPORT_ALL: "1",
      GIT_PROTOCOL: req.headers["git-protocol"] ?? "",
      REQUEST_METHOD: req.method,
      PATH_INFO: pathname,
      QUERY_STRING: search.slice(1),
      CONTENT_TYPE: req.headers["content-type"] ?? "",
      HTTP_CONTENT_ENCODING: req.headers["content-encoding"] ?? "",
    };
    const backend = spawn("git", ["http-backend"], { env, stdio: ["pipe", "pipe", "ignore"] });
    req.pipe(backend.stdin).on("error", () => {}); // the backend may exit without reading

    const output = Buffer.concat(await backend.stdout.toArray());
    const end = output.indexOf("\r\n\r\n");
    const lines = output.subarray(0, end).toString().split("\r\n");
    const { Status = "200", ...headers } = Object.fromEntries(lines.map((line) => line.split(": ")));
    res.writeHead(Number.parseInt(Status, 10), headers).end(output.subarray(end + 4));
  });
}

/** Creates a workspace for the cluster at url. Its repository is served at an address that the servers can reach. */
export async function openWorkspace(url, host = "127.0.0.1") {
  const dir = mkdtempSync(join(tmpdir(), "drover-workspace-"));
  const env = { PATH: process.env.PATH, HOME: dir, DROVER_ADDR: url, SSL_CERT_FILE: process.env.SSL_CERT_FILE };
  const git = (...args) =>
    run("git", ["-c", "user.name=ci", "-c", "user.email=ci@example.com", ...args], { env, cwd: join(dir, "infra") });

  const server = gitServer(dir);
  await new Promise((done) => server.listen(0, host, done));
  mkdirSync(join(dir, "infra"));
  await git("init", "--initial-branch=main");

  /** Writes files, which are given by their paths in the workspace. */
  function write(files) {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(dir, path)), { recursive: true });
      writeFileSync(join(dir, path), text);
    }
  }

  return {
    dir,
    write,
    repository: `http://${host}:${server.address().port}/infra`,

    /** Runs the CLI and returns its output. The words of the command are separated by spaces. */
    async drover(command, token = tokens.get(url)) {
      const options = { cwd: dir, env: { ...env, DROVER_TOKEN: token }, timeout: 180_000 };
      const { stdout } = await run(program, command.split(" "), options).catch((e) => {
        throw new Error(`drover ${command}:\n${e.stdout}${e.stderr}`, { cause: e });
      });
      return stdout;
    },

    /** Commits files to the repository, and returns the commit's hash. */
    async commit(message, files) {
      write(Object.fromEntries(Object.entries(files).map(([path, text]) => [`infra/${path}`, text])));
      await git("add", ".");
      await git("commit", "--message", message);
      return (await git("rev-parse", "HEAD")).stdout.trim();
    },

    /** Creates a token and returns its secret. */
    token: async (Name, ...Policies) => (await call(url, "PUT", "/v1/acl/token", { Name, Policies })).SecretID,

    close() {
      server.close();
      server.closeAllConnections();
      rmSync(dir, { recursive: true });
    },
  };
}
