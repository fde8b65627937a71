import "./style.css";
import "./app.css";
import { render } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { uiBase } from "./api";
import { applyPreferences, toggleTheme } from "./preferences";
import { connection, watchCluster, now, refresh, useQuery } from "./live";
import { selectNamespace, namespace, rootProblems, visibleProblems, useOverview } from "./overview";
import { Icon, StatusIcon } from "./components/icons";
import { lazy } from "./components/lazy";
import { ShortcutHelp } from "./components/shortcuthelp";
import { openPalette, Palette } from "./components/palette";
import { PassiveNotice } from "./components/passivenotice";
import { installShortcuts } from "./shortcuts";
import { downloadFailure, authenticate, shareToken, useSelf } from "./auth";
import { installRouter, currentLocation, parseNamespacedID } from "./router";
import { matchRoute, routes } from "./routes";
import { Nav } from "./nav";
import { allRegions, region } from "./region";
import { RegionSelector } from "./regions/selector";
import type { Overview, UIConfig } from "./types";
import { capitalize, pluralize, formatDuration } from "./format";

/** The age in milliseconds after which data is marked as stale. */
const staleAfter = 5_000;

/** A cluster is named after its region, unless that is the default. */
const clusterName = (name?: string) => region || (name === "global" ? undefined : name);

function Header({ data }: { data?: Overview }) {
  const names = data?.Namespaces ?? [];
  const { data: config } = useQuery<UIConfig>("v1/ui/config", 60_000);
  const { data: self } = useSelf();
  return (
    <header class="top">
      <Brand />
      {region ? <RegionSelector /> : clusterName(config?.Name) && <strong class="wide">{config?.Name}</strong>}
      {config?.Label && <b class={`label ${config.Color ?? ""}`}>{config.Label}</b>}
      {names.length > 1 && (
        <select
          class="field"
          aria-label="Namespace"
          value={namespace.value}
          onChange={(e) => selectNamespace(e.currentTarget.value)}
        >
          <option value="*">All namespaces</option>
          {names.map((n) => (
            <option key={n}>{n}</option>
          ))}
        </select>
      )}
      <span class="grow" />
      <button class="search" aria-label="Search or jump to Ctrl K" onClick={openPalette}>
        <Icon name="find" />
        <span>Search or jump to</span> <kbd>Ctrl K</kbd>
      </button>
      <LiveIndicator />
      {self?.Issuer && (
        <a class="person wide" href="settings" title={`Signed in with ${self.Issuer}`}>
          {self.Name}
        </a>
      )}
      <ThemeButton />
    </header>
  );
}

const Brand = () => (
  <a class="brand" href="./" aria-label="Drover, overview">
    <Logo />
    <span>Drover</span>
  </a>
);

const ThemeButton = () => (
  <button class="icon" aria-label="Toggle dark mode" onClick={toggleTheme}>
    <Icon name="theme" />
  </button>
);

const Logo = () => (
  <svg viewBox="0 0 24 24" aria-hidden="true">
    <g fill="var(--running)">
      {[
        [5, 8],
        [12, 5.4],
        [19, 8],
        [8.4, 13],
        [15.6, 13],
      ].map(([x, y]) => (
        <circle key={x} cx={x} cy={y} r="2.6" />
      ))}
    </g>
    <circle cx="12" cy="19.4" r="2.6" fill="none" stroke="currentColor" stroke-width="1.8" />
  </svg>
);

const age = () => now.value - connection.value.at;

/** Shows whether the data on screen is current. */
function LiveIndicator() {
  const stale = age() > staleAfter;
  return (
    <div class="live" role="status">
      {stale ? <StatusIcon state="unknown" /> : <i />}
      <span class={stale ? "" : "fresh"}>{stale ? `${formatDuration(age())} old` : "Live"}</span>
    </div>
  );
}

/** Explains why the data is stale, and links to the other servers if this agent is unreachable. */
function StaleBanner({ data }: { data?: Overview }) {
  const { data: config } = useQuery<UIConfig>("v1/ui/config", 60_000);
  const { error } = useOverview();
  if (age() <= staleAfter) return null;
  const scheme = config?.HTTPS ? "https:" : "http:";
  const pagePath = location.pathname.slice(uiBase.pathname.length) + location.search;
  // List all other servers: one that was unreachable in the last response may have recovered since.
  const others = (data?.Cluster.Servers ?? []).filter((s) => !region && s.HTTPAddr !== location.host);
  others.sort((a, b) => Number(b.Alive) - Number(a.Alive));
  const { reachable, leader } = connection.value;
  // Requests to a machine without power hang instead of failing, so only a response shows that there is no leader.
  const noLeader = reachable && !leader;
  const agentProblem = reachable ? "This agent is not responding." : "This agent is unreachable.";
  const regionProblem = error ? `${capitalize(error.message)}.` : `Region ${region} is not responding.`;
  return (
    <div class="banner" role="alert">
      <StatusIcon state="unknown" />
      <p>
        <b>{noLeader ? "The cluster has no leader." : region ? regionProblem : agentProblem}</b>{" "}
        {noLeader && "Singletons stop, and other workloads keep running. "}The data shown is {formatDuration(age())} old
        {noLeader ? ", and changes will fail until quorum is restored." : "."}
      </p>
      {!noLeader &&
        others.map((s) => (
          <a
            key={s.ID}
            class="btn"
            href={`${scheme}//${s.HTTPAddr}/ui/${pagePath}`}
            title={s.Alive ? "" : "This server was also unreachable"}
          >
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
      <StatusIcon state="unknown" />
      <p>{downloadFailure.value}</p>
      <button class="btn" onClick={() => (downloadFailure.value = "")}>
        Dismiss
      </button>
    </div>
  );
}

function NotFound() {
  return (
    <div class="panel empty">
      <b>Page not found: {currentLocation.value.path.join("/")}</b>
      The link may be from another version of Drover. Go to the{" "}
      <a href="./">
        <u>applications</u>
      </a>
      .
    </div>
  );
}

/** Names the object of a page in the title of its tab: "shop", or "shop (staging)". */
function objectTitle(id: string): string {
  const { name, namespace } = parseNamespacedID(id);
  return name.replace(/^job:/, "").slice(0, 60) + (namespace === "default" ? "" : ` (${namespace})`);
}

function App() {
  const { data } = useOverview();
  const { path } = currentLocation.value;
  const route = matchRoute(path);
  const Page = route?.page ?? NotFound;
  const problems = rootProblems(visibleProblems(data)).length;
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    const subject = route?.hasID ? objectTitle(path[1]!) : route?.path ? route.title : "";
    const state = data ? (problems ? pluralize(problems, "problem") : "Healthy") : "";
    document.title = [subject || state, clusterName(data?.Cluster.Name), "Drover"].filter(Boolean).join(" · ");
  }, [path.join("/"), problems, data?.Cluster.Name]);
  return (
    <div class="app">
      <a
        class="skip"
        href="#main"
        onClick={(e) => {
          e.preventDefault();
          main.current?.focus();
        }}
      >
        Skip to content
      </a>
      <Header data={data} />
      <main class="main" id="main" tabIndex={-1} ref={main}>
        <StaleBanner data={data} />
        <DownloadFailure />
        <PassiveNotice />
        <Page key={path.slice(0, 2).join("/")} id={path[1] ?? ""} />
      </main>
      <Nav data={data} />
      <Palette />
      <ShortcutHelp routes={routes} />
    </div>
  );
}

const Combined = lazy(async () => (await import("./regions/combined")).Combined);

const AllRegionsApp = () => (
  <div class="app">
    <header class="top">
      <Brand />
      <RegionSelector />
      <span class="grow" />
      <ThemeButton />
    </header>
    <Combined />
  </div>
);

applyPreferences();
installRouter();
if (region !== allRegions) installShortcuts();
shareToken();
void authenticate().then((loginMessage) => {
  if (loginMessage !== undefined) {
    const Login = lazy(async () => (await import("./pages/login")).Login);
    return render(<Login message={loginMessage} />, document.body);
  }
  if (region === allRegions) {
    setInterval(() => (now.value = Date.now()), 1_000);
    document.addEventListener("visibilitychange", refresh);
    return render(<AllRegionsApp />, document.body);
  }
  watchCluster();
  render(<App />, document.body);
});
