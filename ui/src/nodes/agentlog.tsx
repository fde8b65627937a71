// The log of an agent as it is written.
import { useEffect, useRef, useState } from "preact/hooks";
import { query, request } from "../api";
import { Panel } from "../components/common";

const most = 500; // lines on screen
const levels = ["error", "warn", "info", "debug"];

export function AgentLog({ id, name }: { id: string; name: string }) {
  const [level, setLevel] = useState("info");
  const [lines, setLines] = useState<string[]>([]);
  const [ended, setEnded] = useState("");
  const box = useRef<HTMLPreElement>(null);
  useEffect(() => {
    const stop = new AbortController();
    setLines([]);
    setEnded("");
    follow(query("v1/agent/monitor", { node_id: id, log_level: level }), stop.signal,
      (more) => setLines((old) => [...old, ...more].slice(-most)))
      .catch((e) => stop.signal.aborted || setEnded(String(e.message ?? e)));
    return () => stop.abort();
  }, [id, level]);
  useEffect(() => {
    const b = box.current;
    if (b && b.scrollHeight - b.scrollTop - b.clientHeight < 200) b.scrollTop = b.scrollHeight;
  }, [lines]);
  return (
    <Panel title="Log of its agent" note={ended}
      end={
        <select class="field" aria-label="Least important lines shown" value={level} onChange={(e) => setLevel(e.currentTarget.value)}>
          {levels.map((l) => <option key={l}>{l}</option>)}
        </select>
      }>
      <pre class="out agentlog" ref={box} tabIndex={0} role="log" aria-label={`Log of the agent on ${name}`}>{lines.join("\n") || "Nothing yet."}</pre>
    </Panel>
  );
}

/** Hands on the lines of a stream, as many at a time as have arrived. */
async function follow(path: string, signal: AbortSignal, take: (lines: string[]) => void) {
  const reader = (await request(path, { signal })).body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop()!;
    if (lines.length > 0) take(lines);
  }
}
