// The files of an allocation, which stay for a while after its end.
import "./files.css";
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Failure, query, request, root } from "../api";
import { useView } from "../live";
import { toAlloc } from "../router";
import type { AllocView, FileInfo } from "../types";
import { bytes, short } from "../format";
import { Ago, Trouble } from "./common";

const shown = 256 * 1024; // bytes of a file

export function Files({ alloc: a, path }: { alloc: AllocView; path: string[] }) {
  const at = "/" + path.join("/");
  const route = (verb: string, of = at, more = {}) => query(`v1/client/fs/${verb}/${a.ID}`, { path: of, ...more });
  const { data: info, error } = useView<FileInfo>(route("stat"));
  const to = (parts: string[]) => [toAlloc(a.ID), "fs", ...parts.map(encodeURIComponent)].join("/");
  const download = (name: string, dir: boolean, of = at) => (
    <a class="btn" download={dir ? `${name || short(a.ID)}.tar` : name} href={new URL(route(dir ? "archive" : "cat", of), root).href}>
      Download<span class="sr"> {name}</span>
    </a>
  );
  return (
    <section class="panel files" aria-label="Files">
      <div class="head">
        <ul class="crumbs">
          <li><a href={to([])}>{short(a.ID)}</a></li>
          {path.map((part, i) => <li key={i}><a href={to(path.slice(0, i + 1))}>{part}</a></li>)}
        </ul>
        {info && <span class="end">{download(path.at(-1) ?? "", info.IsDir)}</span>}
      </div>
      {!info && error && <Trouble error={error} />}
      {info?.IsDir && <Directory path={route("ls")} to={(name) => to([...path, name])}
        download={(f) => download(f.Name, f.IsDir, `${at === "/" ? "" : at}/${f.Name}`)} />}
      {info && !info.IsDir && <Text key={at} route={route} size={info.Size} />}
    </section>
  );
}

function Directory(p: { path: string; to: (name: string) => string; download: (f: FileInfo) => VNode }) {
  const { data, error } = useView<FileInfo[]>(p.path);
  if (!data) return error ? <Trouble error={error} /> : null;
  if (data.length === 0) return <p class="empty">This directory is empty.</p>;
  const files = [...data].sort((a, b) => Number(b.IsDir) - Number(a.IsDir));
  return (
    <table>
      <colgroup>
        <col /><col style={{ width: "96px" }} /><col class="wide" style={{ width: "120px" }} /><col style={{ width: "128px" }} />
      </colgroup>
      <thead>
        <tr>
          <th scope="col">Name</th>
          <th scope="col" class="num">Size</th>
          <th scope="col" class="wide num">Changed</th>
          <th scope="col"><span class="sr">Download</span></th>
        </tr>
      </thead>
      <tbody>
        {files.map((f) => (
          <tr key={f.Name}>
            <td title={f.FileMode}>
              <a class="name" href={p.to(f.Name)}>{f.Name}{f.IsDir && "/"}</a>
              {f.Link && <small> leads to {f.Link}</small>}
            </td>
            <td class="num dim">{f.IsDir ? "" : bytes(f.Size)}</td>
            <td class="wide num dim"><Ago at={Date.parse(f.ModTime) * 1e6} /> ago</td>
            <td class="num">{p.download(f)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A file as text: its end, which can be followed, or its beginning. */
function Text({ route, size }: { route: (verb: string, of?: string, more?: object) => string; size: number }) {
  const [text, setText] = useState<string>();
  const [part, setPart] = useState<"end" | "begin" | "follow">("end");
  const [error, setError] = useState<Failure>();
  const box = useRef<HTMLPreElement>(null);
  useEffect(() => {
    const end = new AbortController();
    const path = part === "begin"
      ? route("readat", undefined, { offset: 0, limit: shown })
      : route("stream", undefined, { plain: true, origin: "end", offset: shown, follow: part === "follow" ? "true" : "false" });
    setError(undefined);
    read(path, end.signal, (all) => setText(all)).catch((e) => !end.signal.aborted && setError(e as Failure));
    return () => end.abort();
  }, [part]);
  useEffect(() => {
    if (box.current) box.current.scrollTop = part === "begin" ? 0 : box.current.scrollHeight;
  }, [text, part]);
  const more = size > shown;
  return (
    <>
      <div class="tools">
        {more && <button class="btn" aria-pressed={part === "begin"} onClick={() => setPart("begin")}>Beginning</button>}
        {more && <button class="btn" aria-pressed={part === "end"} onClick={() => setPart("end")}>End</button>}
        <button class="btn" aria-pressed={part === "follow"} onClick={() => setPart(part === "follow" ? "end" : "follow")}>Follow</button>
        <span class="dim" role="status">{more ? `${bytes(shown)} of ${bytes(size)}` : bytes(size)}</span>
      </div>
      {error ? <Trouble error={error} /> : text?.includes("\0") ? (
        <p class="empty"><b>This is not text.</b>It can be downloaded.</p>
      ) : (
        <pre ref={box} class="out" tabIndex={0} aria-label="Contents">{text}</pre>
      )}
    </>
  );
}

/** Reads text for as long as it comes, and tells the end of it. */
async function read(path: string, signal: AbortSignal, told: (text: string) => void) {
  const res = await request(path, { signal });
  const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let text = ""; ; ) {
    const { value, done } = await reader.read();
    if (signal.aborted) return;
    text = (text + (value ?? "")).slice(-2 * shown);
    told(text);
    if (done) return;
  }
}
