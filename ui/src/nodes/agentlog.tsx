// Streams the log of a node's agent.
import { useEffect, useRef, useState } from "preact/hooks";
import { query, request } from "../api";
import { Panel } from "../components/common";

const maxLines = 500;
const levels = ["error", "warn", "info", "debug"];

export function AgentLog({ id, name }: { id: string; name: string }) {
  const [level, setLevel] = useState("info");
  const [lines, setLines] = useState<string[]>([]);
  const [error, setError] = useState("");
  const box = useRef<HTMLPreElement>(null);
  useEffect(() => {
    const controller = new AbortController();
    setLines([]);
    setError("");
    streamLines(query("v1/agent/monitor", { node_id: id, log_level: level }), controller.signal, (batch) =>
      setLines((old) => [...old, ...batch].slice(-maxLines)),
    ).catch((e) => controller.signal.aborted || setError(String(e.message ?? e)));
    return () => controller.abort();
  }, [id, level]);
  useEffect(() => {
    const b = box.current;
    if (b && b.scrollHeight - b.scrollTop - b.clientHeight < 200) b.scrollTop = b.scrollHeight;
  }, [lines]);
  return (
    <Panel
      title="Agent log"
      note={error}
      end={
        <select class="field" aria-label="Log level" value={level} onChange={(e) => setLevel(e.currentTarget.value)}>
          {levels.map((l) => (
            <option key={l}>{l}</option>
          ))}
        </select>
      }
    >
      <pre class="output agentlog" ref={box} tabIndex={0} role="log" aria-label={`Log of the agent on ${name}`}>
        {lines.join("\n") || "No log entries yet."}
      </pre>
    </Panel>
  );
}

/** Reads a stream and calls onLines with the complete lines of each chunk. */
async function streamLines(path: string, signal: AbortSignal, onLines: (lines: string[]) => void) {
  const reader = (await request(path, { signal })).body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop()!;
    if (lines.length > 0) onLines(lines);
  }
}
