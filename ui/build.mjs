// Builds the UI into dist: index.html and compressed assets with content hashes in their names. With --watch it
// rebuilds on every change; the test cluster serves dist from disk.
import { context } from "esbuild";
import { gzipSync } from "node:zlib";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const here = dirname(fileURLToPath(import.meta.url));
const dist = join(here, "dist");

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
      for (const file of result.outputFiles) {
        const name = basename(file.path);
        writeFileSync(join(dist, "assets", name + ".gz"), gzipSync(file.contents, { level: 9 }));
        const entry = /^(app|theme|terminal)-\w+(\.\w+)$/.exec(name);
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
  loader: { ".hcl": "text" },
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
