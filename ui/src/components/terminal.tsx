// The Terminal tab of an allocation. The terminal itself runs in an iframe; see ../terminal.ts.
import "./terminal.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { uiBase, query } from "../api";
import { useMissingPermission } from "../auth";
import type { TerminalStatus } from "../terminal";
import type { AllocView } from "../types";
import { inRegion, shortID } from "../format";

/** Splits a command line into arguments, honoring quotes. */
const splitArgs = (text: string) => [...text.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)].map((m) => m[1] ?? m[2] ?? m[3]!);

/** Opens a shell in mainTask, or else in the first running task. */
export function TerminalPanel({ alloc, mainTask }: { alloc: AllocView; mainTask?: string }) {
  const states = alloc.TaskStates ?? {};
  const tasks = Object.keys(states).sort();
  const running = tasks.filter((t) => states[t]!.State === "running");
  const [task, setTask] = useState(running.find((t) => t === mainTask) ?? running[0] ?? tasks[0] ?? "");
  const [command, setCommand] = useState("");
  const [run, setRun] = useState({ n: 0, command: "" });
  const [status, setStatus] = useState<TerminalStatus>({});
  const frame = useRef<HTMLIFrameElement>(null);
  useEffect(() => {
    const onMessage = (e: MessageEvent) =>
      e.source === frame.current?.contentWindow && setStatus(e.data as TerminalStatus);
    addEventListener("message", onMessage);
    return () => removeEventListener("message", onMessage);
  }, []);
  const start = (e?: Event) => {
    e?.preventDefault();
    setStatus({});
    setRun({ n: run.n + 1, command });
  };
  const denied = useMissingPermission("alloc-exec", alloc.Namespace);
  const canConnect = states[task]?.State === "running" && !denied;
  const args = splitArgs(run.command);
  const taskFlag = tasks.length > 1 ? ` --task ${task}` : "";
  const cliCommand = `drover alloc exec -it${taskFlag} ${shortID(alloc.ID)} ${run.command || status.command || "sh"}`;
  return (
    <section class="panel terminal" aria-label="Terminal">
      <form class="toolbar" onSubmit={start}>
        {tasks.length > 1 && (
          <select
            class="field"
            aria-label="Task"
            value={task}
            onChange={(e) => {
              setStatus({});
              setTask(e.currentTarget.value);
            }}
          >
            {tasks.map((t) => (
              <option key={t}>{t}</option>
            ))}
          </select>
        )}
        <input
          class="field mono"
          aria-label="Command"
          placeholder="Default shell"
          value={command}
          autocomplete="off"
          spellcheck={false}
          onInput={(e) => setCommand(e.currentTarget.value)}
        />
        <button class={status.ended ? "btn primary" : "btn"} disabled={!canConnect}>
          {status.ended ? "Reconnect" : "Run"}
        </button>
        <span role="status" class="grow">
          {status.ended ??
            (!canConnect ? "" : status.command ? `Running ${status.command} in ${task}.` : "Connecting…")}
        </span>
        <code class="mono dim wide">{inRegion(cliCommand)}</code>
      </form>
      {canConnect || status.command || status.ended ? (
        <iframe
          ref={frame}
          key={`${task} ${run.n}`}
          title={`Terminal in ${task}`}
          src={
            new URL(
              query("terminal", { alloc: alloc.ID, task, command: args.length > 0 ? JSON.stringify(args) : "" }),
              uiBase,
            ).href
          }
        />
      ) : (
        <p class="empty">
          {denied ? (
            <>
              <b>Permission denied</b>A terminal {denied}.
            </>
          ) : (
            <>
              <b>Task {task} is not running</b>A terminal requires a running task. The task's files and logs are still
              available.
            </>
          )}
        </p>
      )}
    </section>
  );
}
