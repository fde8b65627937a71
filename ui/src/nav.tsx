// The navigation: a grouped sidebar. On phones a tab bar replaces it, and its last tab opens the sidebar as a menu.
import { useEffect, useRef, useState } from "preact/hooks";
import { logIn, logOut, missingPermission, useSelf } from "./auth";
import { Icon } from "./components/icons";
import { formatCount, shortID } from "./format";
import { rootProblems, visibleProblems } from "./overview";
import { region } from "./region";
import { currentLocation, getParam } from "./router";
import { groups, type Route, routes } from "./routes";
import type { Overview } from "./types";

function isCurrent(r: Route): boolean {
  const [first = "", id] = currentLocation.value.path;
  const deploying = id ? first === "jobs" && id === "run" && !getParam("job") : first === "deploy";
  const belowFirstPage = first === "applications" || deploying;
  return r.path === (belowFirstPage ? "" : first);
}

function NavLink({ route: r, data }: { route: Route; data?: Overview }) {
  const problems = r.path === "" ? rootProblems(visibleProblems(data)).length : 0;
  const count = r.path === "clients" ? data?.Nodes.Total : undefined;
  return (
    <a href={r.path || "./"} aria-current={isCurrent(r) ? "page" : undefined}>
      <Icon name={r.icon!} />
      {r.title}
      {problems > 0 && (
        <b class="bad">
          {problems}
          <span class="sr"> {problems === 1 ? "problem" : "problems"}</span>
        </b>
      )}
      {count !== undefined && <b>{formatCount(count)}</b>}
    </a>
  );
}

export function Nav({ data }: { data?: Overview }) {
  const { data: self } = useSelf();
  const [open, setOpen] = useState(false);
  const more = useRef<HTMLButtonElement>(null);
  useEffect(() => setOpen(false), [currentLocation.value]);
  const pages = routes.filter((r) => r.icon && (!r.capability || (self && !missingPermission(self, r.capability))));
  const links = (include: (r: Route) => unknown) =>
    pages.filter(include).map((r) => <NavLink key={r.path} route={r} data={data} />);
  const closeOnEscape = (e: KeyboardEvent) => {
    if (e.key !== "Escape" || !open) return;
    setOpen(false);
    more.current?.focus();
  };
  return (
    <>
      <nav class="tabbar" aria-label="Tabs" onKeyDown={closeOnEscape}>
        {links((r) => r.tab)}
        <button
          ref={more}
          class={pages.some((r) => !r.tab && isCurrent(r)) ? "current" : ""}
          aria-expanded={open}
          aria-controls="nav"
          onClick={() => setOpen(!open)}
        >
          <Icon name="more" />
          More
        </button>
      </nav>
      <nav class={open ? "nav open" : "nav"} id="nav" aria-label="Main" onKeyDown={closeOnEscape}>
        {links((r) => !r.group && !r.footer)}
        {groups
          .filter((g) => pages.some((r) => r.group === g))
          .map((g) => (
            <div key={g} role="group" aria-label={g}>
              <small aria-hidden="true">{g}</small>
              {links((r) => r.group === g)}
            </div>
          ))}
        <CurrentUser />
        {links((r) => r.footer)}
      </nav>
    </>
  );
}

function CurrentUser() {
  const { data: self, error } = useSelf();
  // The token was revoked, or has expired. The CLI's token for a region cannot be replaced on the login page.
  if (error?.code === "forbidden" && !region) location.reload();
  if (!self) return <p />;
  if (self.Open) return <p>This cluster has no access control. Anyone who can open this page has full access.</p>;
  return (
    <p>
      Logged in as {self.Name || (self.AccessorID ? `token ${shortID(self.AccessorID)}` : "anonymous")}.{" "}
      <button class="link" onClick={self.AccessorID || region ? logOut : logIn}>
        {self.AccessorID || region ? "Log out" : "Log in"}
      </button>
    </p>
  );
}
