// Builds the UI into dist: index.html and compressed assets with content hashes in their names. With --watch it
// rebuilds on every change; the test cluster serves dist from disk.
import { context, transformSync } from "esbuild";
import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const here = dirname(fileURLToPath(import.meta.url));
const dist = join(here, "dist");

/** Returns the style sheets that a module imports, in order. Dynamic imports are followed only if lazy is set. */
function importedStyles(inputs, entry, lazy) {
  const seen = new Set();
  const visit = (path) => {
    if (seen.has(path)) return;
    seen.add(path);
    for (const i of inputs[path]?.imports ?? []) if (lazy || i.kind !== "dynamic-import") visit(i.path);
  };
  visit(entry);
  return [...seen].filter((path) => path.endsWith(".css"));
}

/** Joins and minifies style sheets, and returns them as an asset. */
function styleAsset(name, paths) {
  const source = paths.map((path) => readFileSync(join(here, path), "utf8")).join("\n");
  const { code } = transformSync(source, { loader: "css", minify: true, logLevel: "warning" });
  return { path: `${name}-${createHash("sha256").update(code).digest("hex").slice(0, 8)}.css`, contents: code };
}

/**
 * Returns the style sheets. app.css has the styles of the first page. pages.css has those of all lazily loaded
 * components, which may therefore use each other's classes.
 */
function styleAssets(inputs) {
  const first = importedStyles(inputs, "src/app.tsx", false);
  const rest = importedStyles(inputs, "src/app.tsx", true).filter((path) => !first.includes(path));
  const terminal = importedStyles(inputs, "src/terminal.ts", true);
  return [styleAsset("app", first), styleAsset("pages", rest), styleAsset("terminal", terminal)];
}

/** An esbuild plugin that replaces the previous build with the new output. */
const write = {
  name: "write",
  setup(build) {
    build.onEnd((result) => {
      if (result.errors.length > 0) return;
      rmSync(join(dist, "assets"), { recursive: true, force: true });
      mkdirSync(join(dist, "assets"), { recursive: true });
      const pages = ["index.html", "terminal.html"].map((name) => [
        name,
        readFileSync(join(here, "src", name), "utf8"),
      ]);
      for (const file of [...result.outputFiles, ...styleAssets(result.metafile.inputs)]) {
        const name = basename(file.path);
        writeFileSync(join(dist, "assets", name + ".gz"), gzipSync(file.contents, { level: 9 }));
        const entry = /^(app|pages|theme|terminal)-\w+(\.\w+)$/.exec(name);
        if (entry) for (const page of pages) page[1] = page[1].replace(`"${entry[1] + entry[2]}"`, `"assets/${name}"`);
      }
      for (const [name, text] of pages) writeFileSync(join(dist, name), text);
    });
  },
};

const build = await context({
  entryPoints: {
    app: join(here, "src/app.tsx"),
    theme: join(here, "src/theme.ts"),
    terminal: join(here, "src/terminal.ts"),
  },
  outdir: join(dist, "assets"),
  bundle: true,
  minify: true,
  splitting: true,
  format: "esm",
  target: "es2022",
  jsx: "automatic",
  jsxImportSource: "preact",
  loader: { ".hcl": "text", ".css": "empty" }, // see styleAssets
  absWorkingDir: here,
  metafile: true,
  entryNames: "[name]-[hash]",
  chunkNames: "part-[hash]",
  write: false,
  logLevel: "warning",
  plugins: [write],
});
if (process.argv.includes("--watch")) {
  await build.watch();
} else {
  await build.rebuild().catch(() => process.exit(1));
  await build.dispose();
}
