import "./style.css";
import "./app.css";
import { render } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { home } from "./api";
import { dress, switchTheme } from "./preferences";
import { contact, follow, now, useView } from "./live";
import { chooseNamespace, namespace, problemsHere, useOverview } from "./overview";
import { Icon, Mark } from "./components/icons";
import { KeyHelp } from "./components/shortcuthelp";
import { openPalette, Palette } from "./components/palette";
import { keys } from "./shortcuts";
import { downloadFailure, enter, logIn, logOut, shareToken, useSelf } from "./auth";
import { listen, place } from "./router";
import { routeOf, routes } from "./routes";
import type { Overview, UIConfig } from "./types";
import { count, counted, short, span } from "./format";

/** Data that is older is said to be, in milliseconds. */
const old = 5_000;

function Top({ data }: { data?: Overview }) {
  const names = data?.Namespaces ?? [];
  const { data: config } = useView<UIConfig>("v1/ui/config", 60_000);
  return (
    <header class="top">
      <a class="brand" href="./" aria-label="Drover, overview">
        <Logo />
        <span>Drover</span>
      </a>
      <strong class="wide">{config?.Name}</strong>
      {config?.Label && <b class={`label ${config.Color ?? ""}`}>{config.Label}</b>}
      {names.length > 1 && (
        <select
          class="field"
          aria-label="Namespace"
          value={namespace.value}
          onChange={(e) => chooseNamespace(e.currentTarget.value)}
        >
          <option value="*">all namespaces</option>
          {names.map((n) => (
            <option key={n}>{n}</option>
          ))}
        </select>
      )}
      <span class="grow" />
      <button class="find" aria-label="Search or jump to Ctrl K" onClick={openPalette}>
        <Icon name="find" />
        <span>Search or jump to</span> <kbd>Ctrl K</kbd>
      </button>
      <Live />
      <button class="icon" aria-label="Switch between light and dark" onClick={switchTheme}>
        <Icon name="theme" />
      </button>
    </header>
  );
}

const Logo = () => (
  <svg viewBox="0 0 24 24" aria-hidden="true">
    <g fill="var(--running)">
      {[[5, 8], [12, 5.4], [19, 8], [8.4, 13], [15.6, 13]].map(([x, y]) => (
        <circle key={x} cx={x} cy={y} r="2.6" />
      ))}
    </g>
    <circle cx="12" cy="19.4" r="2.6" fill="none" stroke="currentColor" stroke-width="1.8" />
  </svg>
);

const age = () => now.value - contact.value.at;

/** Whether what is on screen is the present. */
function Live() {
  const stale = age() > old;
  return (
    <div class="live" role="status">
      {stale ? <Mark state="unknown" /> : <i />}
      <span class={stale ? "" : "fine"}>{stale ? `${span(age())} old` : "Live"}</span>
    </div>
  );
}

/** Why the data is old, and where to go. */
function Stale({ data }: { data?: Overview }) {
  const { data: config } = useView<UIConfig>("v1/ui/config", 60_000);
  if (age() <= old) return null;
  const scheme = config?.HTTPS ? "https:" : "http:";
  const here = location.pathname.slice(home.pathname.length) + location.search;
  // Which of them live now is unknown: one that was silent in the last answer may be back since.
  const others = (data?.Cluster.Servers ?? []).filter((s) => s.HTTPAddr !== location.host);
  others.sort((a, b) => Number(b.Alive) - Number(a.Alive));
  const answers = contact.value.answers;
  return (
    <div class="banner" role="alert">
      <Mark state="unknown" />
      <p>
        <b>{answers ? "The servers have no leader." : "This agent does not answer."}</b> What runs goes on running. What
        you see is {span(age())} old{answers ? ", and changes fail until enough servers are back." : "."}
      </p>
      {!answers &&
        others.map((s) => (
          <a key={s.ID} class="btn" href={`${scheme}//${s.HTTPAddr}/ui/${here}`}
            title={s.Alive ? "" : "It was silent, too"}>
            Go to {s.Name}
          </a>
        ))}
    </div>
  );
}

function DownloadFailure() {
  if (!downloadFailure.value) return null;
  return (
    <div class="banner" role="alert">
      <Mark state="unknown" />
      <p>{downloadFailure.value}</p>
      <button class="btn" onClick={() => (downloadFailure.value = "")}>Dismiss</button>
    </div>
  );
}

function Nav({ data }: { data?: Overview }) {
  const problems = problemsHere(data).length;
  const counts: Record<string, number | undefined> = { jobs: data?.Jobs, clients: data?.Nodes.Total };
  const at = place.value.path[0] ?? "";
  return (
    <nav class="nav" aria-label="Main">
      {routes
        .filter((r) => r.icon)
        .map((r) => (
          <a key={r.path} href={r.path || "./"} aria-current={at === r.path ? "page" : undefined}
            class={`${r.wide ? "wide" : ""} ${r.foot ? "foot" : ""}`}>
            <Icon name={r.icon!} />
            {r.title}
            {r.path === "" && problems > 0 && (
              <b class="bad">
                {problems}
                <span class="sr"> {problems === 1 ? "problem" : "problems"}</span>
              </b>
            )}
            {counts[r.path] !== undefined && <b>{count(counts[r.path]!)}</b>}
          </a>
        ))}
      <Who />
    </nav>
  );
}

function Who() {
  const { data: self, error } = useSelf();
  if (error?.code === "forbidden") location.reload(); // the token was revoked, or has expired
  if (!self) return <p />;
  if (self.Open) return <p>This cluster is open: whoever reaches this page may change everything.</p>;
  return (
    <p>
      You are {self.Name || (self.AccessorID ? `token ${short(self.AccessorID)}` : "anonymous")}.{" "}
      <button class="link" onClick={self.AccessorID ? logOut : logIn}>{self.AccessorID ? "Log out" : "Log in"}</button>
    </p>
  );
}

function Missing() {
  return (
    <div class="panel empty">
      <b>There is no page {place.value.path.join("/")}</b>
      The address may be of another version. The <a href="./"><u>overview</u></a> leads everywhere.
    </div>
  );
}

function App() {
  const { data } = useOverview();
  const { path } = place.value;
  const route = routeOf(path);
  const Page = route?.page ?? Missing;
  const problems = problemsHere(data).length;
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    const what = route?.of ? path[1]!.split("@")[0]!.slice(0, 60) : route?.path ? route.title : "";
    const state = data ? (problems ? counted(problems, "problem") : "All is well") : "";
    document.title = [what || state, data?.Cluster.Name, "Drover"].filter(Boolean).join(" · ");
  }, [path.join("/"), problems, data?.Cluster.Name]);
  return (
    <div class="app">
      <a class="skip" href="#main" onClick={(e) => (e.preventDefault(), main.current?.focus())}>
        To the content
      </a>
      <Top data={data} />
      <main class="main" id="main" tabIndex={-1} ref={main}>
        <Stale data={data} />
        <DownloadFailure />
        <Page key={path.slice(0, 2).join("/")} id={path[1] ?? ""} />
      </main>
      <Nav data={data} />
      <Palette />
      <KeyHelp />
    </div>
  );
}

dress();
listen();
keys();
shareToken();
void enter().then(async (why) => {
  if (why !== undefined) {
    const { Login } = await import("./pages/login");
    return render(<Login why={why} />, document.body);
  }
  follow();
  render(<App />, document.body);
});
