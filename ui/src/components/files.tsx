// A browser for the files of an allocation. The files remain available for a while after the allocation stops.
import "./files.css";
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, query, request, apiBase } from "../api";
import { useQuery } from "../live";
import { allocURL } from "../router";
import type { AllocView, FileInfo } from "../types";
import { formatBytes, shortID } from "../format";
import { Ago, ErrorPanel } from "./common";

const maxBytes = 256 * 1024; // maximum bytes shown of a file

export function Files({ alloc: a, path }: { alloc: AllocView; path: string[] }) {
  const fullPath = "/" + path.join("/");
  const route = (verb: string, target = fullPath, extra = {}) =>
    query(`v1/client/fs/${verb}/${a.ID}`, { path: target, ...extra });
  const { data: info, error } = useQuery<FileInfo>(route("stat"));
  const fileURL = (parts: string[]) => [allocURL(a.ID), "fs", ...parts.map(encodeURIComponent)].join("/");
  const download = (name: string, dir: boolean, target = fullPath) => (
    <a
      class="btn"
      download={dir ? `${name || shortID(a.ID)}.tar` : name}
      href={new URL(route(dir ? "archive" : "cat", target), apiBase).href}
    >
      Download<span class="sr"> {name}</span>
    </a>
  );
  return (
    <section class="panel files" aria-label="Files">
      <div class="head">
        <ul class="crumbs">
          <li>
            <a href={fileURL([])}>{shortID(a.ID)}</a>
          </li>
          {path.map((part, i) => (
            <li key={i}>
              <a href={fileURL(path.slice(0, i + 1))}>{part}</a>
            </li>
          ))}
        </ul>
        {info && <span class="end">{download(path.at(-1) ?? "", info.IsDir)}</span>}
      </div>
      {!info && error && <ErrorPanel error={error} />}
      {info?.IsDir && (
        <Directory
          path={route("ls")}
          fileURL={(name) => fileURL([...path, name])}
          download={(f) => download(f.Name, f.IsDir, `${fullPath === "/" ? "" : fullPath}/${f.Name}`)}
        />
      )}
      {info && !info.IsDir && <FileViewer key={fullPath} route={route} size={info.Size} />}
    </section>
  );
}

function Directory(p: { path: string; fileURL: (name: string) => string; download: (f: FileInfo) => VNode }) {
  const { data, error } = useQuery<FileInfo[]>(p.path);
  if (!data) return error ? <ErrorPanel error={error} /> : null;
  if (data.length === 0) return <p class="empty">This directory is empty.</p>;
  const files = [...data].sort((a, b) => Number(b.IsDir) - Number(a.IsDir));
  return (
    <table>
      <colgroup>
        <col />
        <col style={{ width: "96px" }} />
        <col class="wide" style={{ width: "120px" }} />
        <col style={{ width: "128px" }} />
      </colgroup>
      <thead>
        <tr>
          <th scope="col">Name</th>
          <th scope="col" class="num">
            Size
          </th>
          <th scope="col" class="wide num">
            Modified
          </th>
          <th scope="col">
            <span class="sr">Download</span>
          </th>
        </tr>
      </thead>
      <tbody>
        {files.map((f) => (
          <tr key={f.Name}>
            <td title={f.FileMode}>
              <a class="name" href={p.fileURL(f.Name)}>
                {f.Name}
                {f.IsDir && "/"}
              </a>
              {f.Link && <small> → {f.Link}</small>}
            </td>
            <td class="num dim">{f.IsDir ? "" : formatBytes(f.Size)}</td>
            <td class="wide num dim">
              <Ago at={Date.parse(f.ModTime) * 1e6} /> ago
            </td>
            <td class="num">{p.download(f)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Shows the start or the end of a text file, and can follow the end. */
function FileViewer({
  route,
  size,
}: {
  route: (verb: string, target?: string, truncated?: object) => string;
  size: number;
}) {
  const [text, setText] = useState<string>();
  const [mode, setMode] = useState<"end" | "begin" | "follow">("end");
  const [error, setError] = useState<ApiError>();
  const box = useRef<HTMLPreElement>(null);
  useEffect(() => {
    const controller = new AbortController();
    const path =
      mode === "begin"
        ? route("readat", undefined, { offset: 0, limit: maxBytes })
        : route("stream", undefined, {
            plain: true,
            origin: "end",
            offset: maxBytes,
            follow: mode === "follow" ? "true" : "false",
          });
    setError(undefined);
    streamText(path, controller.signal, (all) => setText(all)).catch(
      (e) => !controller.signal.aborted && setError(e as ApiError),
    );
    return () => controller.abort();
  }, [mode]);
  useEffect(() => {
    if (box.current) box.current.scrollTop = mode === "begin" ? 0 : box.current.scrollHeight;
  }, [text, mode]);
  const truncated = size > maxBytes;
  return (
    <>
      <div class="toolbar">
        {truncated && (
          <button class="btn" aria-pressed={mode === "begin"} onClick={() => setMode("begin")}>
            Head
          </button>
        )}
        {truncated && (
          <button class="btn" aria-pressed={mode === "end"} onClick={() => setMode("end")}>
            Tail
          </button>
        )}
        <button
          class="btn"
          aria-pressed={mode === "follow"}
          onClick={() => setMode(mode === "follow" ? "end" : "follow")}
        >
          Follow
        </button>
        <span class="dim" role="status">
          {truncated ? `${formatBytes(maxBytes)} of ${formatBytes(size)}` : formatBytes(size)}
        </span>
      </div>
      {error ? (
        <ErrorPanel error={error} />
      ) : text?.includes("\0") ? (
        <p class="empty">
          <b>Binary file</b>Download the file to view it.
        </p>
      ) : (
        <pre ref={box} class="output" tabIndex={0} aria-label="Contents">
          {text}
        </pre>
      )}
    </>
  );
}

/** Streams a file and calls onText with the most recent text after each chunk. */
async function streamText(path: string, signal: AbortSignal, onText: (text: string) => void) {
  const res = await request(path, { signal });
  const reader = res.body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let text = ""; ;) {
    const { value, done } = await reader.read();
    if (signal.aborted) return;
    text = (text + (value ?? "")).slice(-2 * maxBytes);
    onText(text);
    if (done) return;
  }
}
