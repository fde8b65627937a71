// The host names of an application.
import { Panel } from "../components/common";
import { formatList } from "../format";
import { SelectField, TextField, useForm } from "../manage/form";
import type { JobView, Service, TaskGroup } from "../types";
import { processName } from "./envvalues";
import { changeSetting, deployCommand, SettingAction, type Settings } from "./setting";

/** A host name of a process, or one of its ports if it has no host name. */
interface Route {
  job: JobView;
  group: string;
  process: string;
  host?: string;
  redirectsTo?: string;
  port?: string;
  checkHosts: string[]; // the Host headers of the process's health checks
}

function hostsOf(s: Service) {
  if (s.Ingress) return s.Ingress.Hosts ?? [];
  const rules = (s.Tags ?? []).filter((tag) => /^[\w-]+\.http\.routers\.[^.=]+\.rule\s*=/i.test(tag)).join(" ");
  return (rules.match(/\bHost\s*\([^()]*\)/gi) ?? []).flatMap((m) => m.split(/[`"]/).filter((_, i) => i % 2 === 1));
}

function routesOf(job: JobView, g: TaskGroup): Route[] {
  const services = [g, ...(g.Tasks ?? [])].flatMap((owner) => owner.Services ?? []);
  const headers = services.flatMap((s) => s.Checks ?? []).flatMap((check) => Object.entries(check.Header ?? {}));
  const checkHosts = headers.flatMap(([name, values]) => (name.toLowerCase() === "host" ? (values ?? []) : []));
  const base = { job, group: g.Name, process: processName(job, g), checkHosts };
  const routes = [
    ...[...new Set(services.flatMap(hostsOf))].map((host) => ({ ...base, host })),
    ...services.flatMap(({ Ingress: i }) =>
      (i?.RedirectFrom ?? []).map((host) => ({ ...base, host, redirectsTo: i?.Hosts?.[0] })),
    ),
  ];
  if (routes.length > 0 || g.Schedule || job.Type.endsWith("batch")) return routes;

  const declared = (g.Networks ?? []).flatMap((n) => [...(n.ReservedPorts ?? []), ...(n.DynamicPorts ?? [])]);
  const ports = services.length > 0 ? services.map((s) => !s.Ingress && s.PortLabel) : declared.map((p) => p.Label);
  return [...new Set(ports)].flatMap((port) => (port ? { ...base, port } : []));
}

const keyOf = (r: Route) => JSON.stringify([r.job.ID, r.group, r.host, r.port]);

/** Reports whether a check sends a route's name, and would get another one. For a wildcard, it sends www. */
function removalChangesCheck(route: Route, named: Route[]) {
  const names = [route.host!, route.host!.replace(/^\*/, "www")].map((name) => name.toLowerCase());
  const remains = (r: Route) => r !== route && r.job === route.job && r.group === route.group && !r.redirectsTo;
  return named.some(remains) && route.checkHosts.some((sent) => names.includes(sent.toLowerCase()));
}

/** A health check's Host header follows the host names, and a changed check replaces the replicas. */
const restartNote = (mayChangeCheck: boolean) =>
  mayChangeCheck ? "If the health check has to send another name, the replicas are replaced." : "Nothing restarts.";

export function Hosts(settings: Settings) {
  const routes = settings.jobs.flatMap((job) => (job.TaskGroups ?? []).flatMap((g) => routesOf(job, g)));
  const named = routes.filter((r) => r.host);
  const changesCheck = (r: Route) => removalChangesCheck(r, named);
  const targets = [...named.filter((r) => !r.redirectsTo), ...routes.filter((r) => !r.host)];
  return (
    <Panel title="Host names" end={targets.length > 0 && <AddHost settings={settings} targets={targets} />}>
      {named.length === 0 && <p class="empty">No host names{targets.length === 0 && ", and no port to serve one"}.</p>}
      <ul class="setting-rows">
        {named.map((r) => (
          <li key={keyOf(r)}>
            <b>{r.host}</b>
            <span class="dim">{r.redirectsTo ? `redirects to ${r.redirectsTo}` : `served by ${r.process}`}</span>
            <span class="buttons">
              <SettingAction
                settings={settings}
                job={r.job}
                label="Remove"
                danger
                subject={r.host}
                summary={`Remove ${r.host}`}
                command={deployCommand(settings.app, r.redirectsTo ? "remove-redirect" : "remove-host", r.host!)}
                effect={`${r.process} gets no more requests for this name. ${restartNote(changesCheck(r))}`}
                replaces={changesCheck(r) ? [r.group] : []}
                run={() => changeSetting(r.job, { Group: r.group, RemoveHost: r.host })}
              />
            </span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function AddHost({ settings, targets }: { settings: Settings; targets: Route[] }) {
  const { values, bind, reset } = useForm({ host: "", target: "" });
  const host = values.host.trim();
  const to = targets.find((r) => keyOf(r) === values.target) ?? targets[0]!;
  const others = targets.filter((r) => r !== to && r.host && r.host === to.host).map((r) => r.process);
  const mayChangeCheck = !to.host && settings.app.Origin === "deploy" && to.checkHosts.length > 0;
  const hint = to.host
    ? `It gets the paths, middlewares and HTTPS settings of ${to.host} in this process.`
    : "Anyone who can reach the ingress can connect. A public name gets a certificate from the cluster's ACME CA, " +
      "by default Let's Encrypt, whose terms this accepts.";
  return (
    <SettingAction
      settings={settings}
      job={to.job}
      label="Add host name"
      summary={`Add ${host || "a host name"}`}
      command={deployCommand(settings.app, "host", host || "NAME")}
      ready={host !== ""}
      onOpen={reset}
      effect={restartNote(mayChangeCheck)}
      replaces={mayChangeCheck ? [to.group] : []}
      run={() => changeSetting(to.job, { Group: to.group, AddHost: host, Like: to.host, Port: to.port })}
    >
      <TextField label="Host name" hint="Point its DNS record at any node." {...bind("host")} />
      {targets.length > 1 ? (
        <SelectField
          label="Process"
          options={targets.map((r) => [keyOf(r), `${r.process}, ${r.host ? `like ${r.host}` : `port ${r.port}`}`])}
          hint={others.length > 0 ? `${hint} Add it separately to ${formatList(others)}.` : hint}
          {...bind("target")}
          value={keyOf(to)}
        />
      ) : (
        <p>
          {to.process} serves it{to.port && ` on port ${to.port}`}. {hint}
        </p>
      )}
    </SettingAction>
  );
}
