// A terminal in a task of an allocation. What draws it is a document of its own, see terminal.ts.
import "./terminal.css";
import { useEffect, useRef, useState } from "preact/hooks";
import { home, query } from "../api";
import { useLack } from "../auth";
import type { Told } from "../terminal";
import type { AllocView } from "../types";
import { short } from "../format";

/** The words of a command line, of which quotes hold some together. */
const wordsOf = (text: string) => [...text.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)].map((m) => m[1] ?? m[2] ?? m[3]!);

export function TerminalPart({ alloc }: { alloc: AllocView }) {
  const states = alloc.TaskStates ?? {};
  const tasks = Object.keys(states).sort();
  const [task, setTask] = useState(tasks.find((t) => states[t]!.State === "running") ?? tasks[0] ?? "");
  const [command, setCommand] = useState("");
  const [run, setRun] = useState({ n: 0, command: "" });
  const [told, setTold] = useState<Told>({});
  const frame = useRef<HTMLIFrameElement>(null);
  useEffect(() => {
    const hear = (e: MessageEvent) => e.source === frame.current?.contentWindow && setTold(e.data as Told);
    addEventListener("message", hear);
    return () => removeEventListener("message", hear);
  }, []);
  const start = (e?: Event) => {
    e?.preventDefault();
    setTold({});
    setRun({ n: run.n + 1, command });
  };
  const lack = useLack("alloc-exec", alloc.Namespace);
  const runs = states[task]?.State === "running" && !lack;
  const words = wordsOf(run.command);
  const line = `drover alloc exec -it${tasks.length > 1 ? ` --task ${task}` : ""} ${short(alloc.ID)} ${run.command || told.command || "sh"}`;
  return (
    <section class="panel terminal" aria-label="Terminal">
      <form class="tools" onSubmit={start}>
        {tasks.length > 1 && (
          <select class="field" aria-label="Task" value={task} onChange={(e) => (setTold({}), setTask(e.currentTarget.value))}>
            {tasks.map((t) => <option key={t}>{t}</option>)}
          </select>
        )}
        <input class="field mono" aria-label="Command" placeholder="a shell of the image" value={command} autocomplete="off"
          spellcheck={false} onInput={(e) => setCommand(e.currentTarget.value)} />
        <button class={told.ended ? "btn ink" : "btn"} disabled={!runs}>{told.ended ? "Connect again" : "Run"}</button>
        <span role="status" class="grow">
          {told.ended ?? (!runs ? "" : told.command ? `${told.command} runs in ${task}.` : "Connecting…")}
        </span>
        <code class="mono dim wide">{line}</code>
      </form>
      {runs || told.command || told.ended ? (
        <iframe ref={frame} key={`${task} ${run.n}`} title={`Terminal in ${task}`}
          src={new URL(query("terminal", { alloc: alloc.ID, task, command: words.length > 0 ? JSON.stringify(words) : "" }), home).href} />
      ) : (
        <p class="empty">
          {lack ? <><b>You may not run commands here.</b>A terminal {lack}.</> : (
            <><b>Task {task} does not run.</b>A terminal needs a running task. Its files and logs are still there.</>
          )}
        </p>
      )}
    </section>
  );
}
