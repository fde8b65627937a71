// An interactive terminal in a task. It runs in an iframe because xterm.js injects inline styles, which the main page's
// Content Security Policy forbids. The parent (components/terminal.tsx) passes the command in the URL and receives
// status messages.
import "@xterm/xterm/css/xterm.css";
import "./terminal.css";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { query, apiURL, token } from "./api";
import { region } from "./region";

/** A status message for the parent page. */
export interface TerminalStatus {
  command?: string; // the running command
  ended?: string; // a description of how the command exited
}

/** An exec message from the agent; see package api. */
interface Output {
  stdout?: { data?: string };
  stderr?: { data?: string };
  exited?: boolean;
  result?: { exit_code: number };
  error?: { Message: string; Next?: string };
}

const params = new URLSearchParams(location.search);
/** The shells to try, in order. */
const shells = [["bash"], ["sh"], ["ash"], ["/busybox/sh"]];
const notFound = 127;
const heartbeatInterval = 20_000; // the agent closes connections that are idle for 2 minutes
const chunkSize = 16_384; // maximum bytes of input per message

/** Returns the terminal colors for the page's current theme. */
function theme() {
  const { color, backgroundColor } = getComputedStyle(document.body);
  return {
    background: backgroundColor,
    foreground: color,
    cursor: color,
    cursorAccent: backgroundColor,
    selectionBackground: "#7f9fbf66",
  };
}

const term = new Terminal({
  fontFamily: 'ui-monospace, SFMono-Regular, Menlo, Consolas, "Liberation Mono", monospace',
  fontSize: 13,
  minimumContrastRatio: 4.5,
  scrollback: 10_000,
  theme: theme(),
});
const fit = new FitAddon();

const postStatus = (status: TerminalStatus) => parent.postMessage(status, location.origin);
const fromBase64 = (data: string) => Uint8Array.from(atob(data), (c) => c.charCodeAt(0));
const toBase64 = (data: Uint8Array) => btoa(String.fromCharCode(...data));

/**
 * Runs a command until it exits. It returns a description of the exit, or undefined if the command is not found in the
 * task.
 */
function run(command: string[]): Promise<string | undefined> {
  const url = apiURL(
    query(`v1/client/allocation/${params.get("alloc")}/exec`, {
      task: params.get("task") ?? "",
      tty: true,
      ws_handshake: !region,
      command: JSON.stringify(command),
    }),
  );
  url.protocol = url.protocol.replace("http", "ws");
  // The CLI forwards messages unread, so it takes the session from a subprotocol instead of the first message.
  const socket = new WebSocket(url, region ? ["drover", token()] : []);
  const send = (message: object) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(message));
  const sendInput = (data: Uint8Array) => {
    for (let i = 0; i < data.length; i += chunkSize)
      send({ stdin: { data: toBase64(data.subarray(i, i + chunkSize)) } });
  };
  const sendSize = () => send({ tty_size: { height: term.rows, width: term.cols } });
  const heartbeatTimer = setInterval(() => send({}), heartbeatInterval);
  const listeners = [
    term.onData((text) => sendInput(new TextEncoder().encode(text))),
    term.onBinary((text) => sendInput(Uint8Array.from(text, (c) => c.charCodeAt(0)))),
    term.onResize(sendSize),
  ];
  let outcome: string | undefined = "The connection was lost, and the command was terminated.";
  let opened = false;
  let started = false;
  socket.onopen = () => {
    opened = true;
    if (!region) send({ version: 1, auth_token: token() });
    sendSize();
  };
  socket.onmessage = (e) => {
    const out = JSON.parse(e.data as string) as Output;
    const data = out.stdout?.data ?? out.stderr?.data;
    if (data) {
      term.write(fromBase64(data));
      if (!started) postStatus({ command: command.join(" ") });
      started = true;
    }
    if (out.error)
      outcome = out.result?.exit_code === notFound ? undefined : `${out.error.Message}. ${out.error.Next ?? ""}`;
    else if (out.exited) outcome = `Exited with code ${out.result?.exit_code ?? 0}.`;
  };
  return new Promise((done) => {
    socket.onclose = () => {
      clearInterval(heartbeatTimer);
      for (const listener of listeners) listener.dispose();
      done(opened ? outcome : "Failed to open a terminal. The task may have stopped.");
    };
  });
}

async function session() {
  const requested = params.get("command");
  const commands = requested ? [JSON.parse(requested) as string[]] : shells;
  for (const command of commands) {
    const ended = await run(command);
    if (ended === undefined) continue;
    postStatus({ ended });
    return;
  }
  postStatus({
    ended: requested
      ? `Command not found in the task: ${commands[0]![0]}`
      : "No shell was found in the image. Enter a command to run.",
  });
}

const applyTheme = () => (term.options.theme = theme());
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", applyTheme);
addEventListener("storage", (e) => {
  if (e.key !== "drover.theme" || !e.newValue) return;
  document.documentElement.dataset["theme"] = e.newValue;
  applyTheme();
});
term.loadAddon(fit);
term.open(document.body);
fit.fit();
new ResizeObserver(() => fit.fit()).observe(document.body);
term.focus();
// Only the UI may frame this document. Opened from a link, it would run a command that the user never entered.
if (parent !== window) void session();
